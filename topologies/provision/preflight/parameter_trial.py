"""Starts a temporary node of the planned image, with its whole configuration, before any real node gets either of them.

A setting that the server refuses would otherwise be in the file of every node, and each would fail at its next start. The lists
in topologies/node/parameters/ find most of that without a server. This finds the rest, with any image, in preview too, and
asks what the server makes of the settings that it takes. The temporary node runs the real start script. It has no network, and
its passwords and certificates are valid nowhere else.
"""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

import docker
from docker.errors import APIError
from docker.models.containers import Container

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import MIB, ContainerDescription, Mount, temporary_container
from topologies.docker.containers.node_containers import relevant_lines
from topologies.docker.containers.node_description import node_description
from topologies.docker.engine.engine_state import EngineState
from topologies.plan.config_files import CONFIG, DATA, SCRIPTS, shared_files, stack_files, start_command
from topologies.plan.interpretation import Interpretation
from topologies.plan.nodes import AS_WRITTEN_LABEL, PARAMETERS_LABEL, Plan, PlannedNode
from topologies.security.acl_rules import user_names
from topologies.security.password_generations import credentials
from topologies.throwaway.certificates import issue_certificates
from topologies.util.waiting import Deadline
lazy from topologies.health.observing.interpretation import NotAsWritten, interpret, read_settings
lazy from topologies.provision.preflight.trial_server import TrialServer

PARAMETER_TRIAL = "parameter-trial"
"""Purpose of the container that this module creates."""
TRIAL_SECONDS = 60.0
POLL_SECONDS = 0.05
LIMIT_REFUSED = "error setting rlimit"
PROCESS_LIMIT = re.compile(r"rlimit type 6\b|RLIMIT_NPROC")
FOLDER = "/tmp"  # noqa: S108 - inside the container
SCRIPT = 'while [ $# -gt 0 ]; do mkdir -p "${1%/*}" && printf %s "$2" > "$1" || exit; shift 2; done; eval "exec $0"'


def has_changed(plan: Plan, state: EngineState) -> bool:
    """Whether the parameters or the image differ from those of the last `up`, which a label of the carrier records."""
    labels = _carrier_labels(plan, state)
    return labels is not None and labels.get(PARAMETERS_LABEL) != plan.carrier_labels.get(PARAMETERS_LABEL)


def is_due(plan: Plan, state: EngineState) -> bool:
    """Whether a server has to be asked. The only answer that holds for the next `up` is that it takes everything as written."""
    was_as_written = (_carrier_labels(plan, state) or {}).get(AS_WRITTEN_LABEL)
    if PARAMETERS_LABEL not in plan.carrier_labels:
        return was_as_written == "no"
    return was_as_written != "yes" or has_changed(plan, state)


def _carrier_labels(plan: Plan, state: EngineState) -> Mapping[str, str] | None:
    return next((container.labels for container in state.containers if container.name == plan.carrier), None)


def try_plan(client: docker.DockerClient, plan: Plan) -> Interpretation:
    """What a data node makes of the plan. Raises NotAsWritten, also when the image does not start as such or as a sentinel."""
    with temporary_node(client, plan, plan.data_nodes[0]) as server:
        interpretation = interpret(plan.spec, read_settings(server, plan.spec))
    if plan.sentinels:
        with temporary_node(client, plan, plan.sentinels[0]):
            pass
    return interpretation


@contextmanager
def temporary_node(client: docker.DockerClient, plan: Plan, node: PlannedNode) -> Iterator[TrialServer]:
    """A server that has started from the files of `node`. Raises NotAsWritten when it does not start."""
    passwords = credentials(user_names(plan.spec), {}, {})["passwords"]
    files = shared_files() | stack_files(plan, passwords, issue_certificates(plan))
    description = trial_description(plan, SCRIPT, trial_arguments(node, files), [Mount(None, DATA, writable=True)])
    with temporary_container(client, description) as container:
        try:
            container.start()
        except APIError as error:
            if refusal := _limit_refusal(plan, str(error.explanation)):
                raise NotAsWritten((refusal,)) from None
            raise
        server = TrialServer(container, node, folder=f"{FOLDER}{CONFIG}")
        if problem := _start_problem(plan, node, container, server):
            raise NotAsWritten((problem,))
        yield server


def trial_arguments(node: PlannedNode, files: Mapping[str, str]) -> list[str]:
    """The arguments of SCRIPT: the node's command, and then the path and the text of each file that the node reads."""
    own = {path: text for path, text in files.items() if path.partition("/")[0] in (SCRIPTS, node.kind, node.name)}
    own[f"{node.name}/node.env"] += "PEERS='' SHARD_PEERS=''\n"  # it has no network, so it must not wait for them
    texts = [shlex.join(start_command(node)), *(word for path, text in own.items() for word in (f"{CONFIG}/{path}", text))]
    return [re.sub(rf"(?<![\w/]){CONFIG}/", f"{FOLDER}{CONFIG}/", text) for text in texts]


def _start_problem(plan: Plan, node: PlannedNode, container: Container, server: TrialServer) -> str | None:
    """Wait until the server answers. Its log would not tell that with every `loglevel`."""
    declared = "modules, parameters and users" if plan.spec.engine.modules else "parameters and users"
    what = f"with the declared {declared}" if node.kind == "data" else "as a sentinel"
    deadline = Deadline("a server with the declared parameters", TRIAL_SECONDS, POLL_SECONDS)
    while deadline.pause():
        if server.answers():
            return None
        container.reload()
        if container.status == "exited":
            return f"{plan.image} does not start {what}: {_last_words(container)}"
    return f"{plan.image} did not answer {what} within {TRIAL_SECONDS:.0f} s: {_last_words(container)}"


def _last_words(container: Container) -> str:
    return relevant_lines(container.logs(tail=60).decode(errors="replace"))


def _limit_refusal(plan: Plan, error: str) -> str | None:
    """Explain the error of a container that did not start, if a limit of the spec is above the Docker engine's own."""
    if LIMIT_REFUSED not in error:
        return None
    limits = plan.spec.limits
    if PROCESS_LIMIT.search(error):
        excess, setting = f"limits.processes is {limits.processes}, which is more processes", "LimitNPROC"
    else:
        excess, setting = f"limits.files is {limits.files}, which is more open files", "LimitNOFILE"
    return (
        f"{excess} than this Docker engine allows, so no node would start. Choose less, or raise the engine's own limit "
        f"({setting} of its service) and restart it"
    )


def trial_description(plan: Plan, script: str, arguments: Sequence[str], mounts: Sequence[Mount] = ()) -> ContainerDescription:
    """A container without network, limited like a node. The script runs in FOLDER."""
    return ContainerDescription(
        image=plan.image,
        command=["sh", "-c", f"cd {FOLDER} || exit; {script}", *arguments],
        labels=owned_objects.labels(PARAMETER_TRIAL, plan.stack),
        user=plan.user,
        mounts=mounts,
        memory_mib=-(-plan.data_nodes[0].memory_limit_bytes // MIB),
        tmp_mib=64,
        ulimits=node_description(plan, plan.data_nodes[0]).ulimits,
    )
