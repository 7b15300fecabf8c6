"""Starts a temporary node of the planned image, with its whole configuration, before any real node gets either of them.

A setting that the server refuses would otherwise be in the file of every node, and each would fail at its next start. The lists
in topologies/node/parameters/ find most of that without a server. This finds the rest, with any image, in preview too. The
temporary node runs the real start script. It has no network, and its passwords and certificates are valid nowhere else.
"""

import re
import shlex
from collections.abc import Mapping, Sequence

import docker
from docker.errors import APIError

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import MIB, ContainerDescription, Mount, temporary_container
from topologies.docker.containers.node_containers import relevant_lines
from topologies.docker.containers.node_description import node_description
from topologies.docker.engine.engine_state import EngineState
from topologies.plan.config_files import CONFIG, DATA, SCRIPTS, shared_files, stack_files, start_command
from topologies.plan.nodes import PARAMETERS_LABEL, Plan, PlannedNode
from topologies.security.acl_rules import user_names
from topologies.security.password_generations import credentials
from topologies.throwaway.certificates import issue_certificates
from topologies.util.waiting import Deadline

PARAMETER_TRIAL = "parameter-trial"
"""Purpose of the container that this module creates."""
TRIAL_SECONDS = 60.0
POLL_SECONDS = 0.05
LIMIT_REFUSED = "error setting rlimit"
PROCESS_LIMIT = re.compile(r"rlimit type 6\b|RLIMIT_NPROC")
READY = {"data": "Ready to accept connections", "sentinel": "Sentinel ID is"}
FOLDER = "/tmp"  # noqa: S108 - inside the container
SCRIPT = 'while [ $# -gt 0 ]; do mkdir -p "${1%/*}" && printf %s "$2" > "$1" || exit; shift 2; done; eval "exec $0"'


def has_changed(plan: Plan, state: EngineState) -> bool:
    """Whether the parameters or the image differ from those of the last `up`, which a label of the carrier records."""
    carrier = next((container for container in state.containers if container.name == plan.carrier), None)
    return carrier is not None and carrier.labels.get(PARAMETERS_LABEL) != plan.carrier_labels.get(PARAMETERS_LABEL)


def is_due(plan: Plan, state: EngineState) -> bool:
    """Whether there are declared parameters that no server has tried yet."""
    is_new = all(container.name != plan.carrier for container in state.containers)
    return PARAMETERS_LABEL in plan.carrier_labels and (is_new or has_changed(plan, state))


def refusal(client: docker.DockerClient, plan: Plan) -> str | None:
    """Why the planned image does not start as a data node or as a sentinel; None when both start."""
    passwords = credentials(user_names(plan.spec), {}, {})["passwords"]
    files = shared_files() | stack_files(plan, passwords, issue_certificates(plan))
    refusals = (_refusal_of(client, plan, node, files) for node in (plan.data_nodes[0], *plan.sentinels[:1]))
    return next(filter(None, refusals), None)


def trial_arguments(node: PlannedNode, files: Mapping[str, str]) -> list[str]:
    """The arguments of SCRIPT: the node's command, and then the path and the text of each file that the node reads."""
    own = {path: text for path, text in files.items() if path.partition("/")[0] in (SCRIPTS, node.kind, node.name)}
    own[f"{node.name}/node.env"] += "PEERS='' SHARD_PEERS=''\n"  # it has no network, so it must not wait for them
    texts = [shlex.join(start_command(node)), *(word for path, text in own.items() for word in (f"{CONFIG}/{path}", text))]
    return [re.sub(rf"(?<![\w/]){CONFIG}/", f"{FOLDER}{CONFIG}/", text) for text in texts]


def _refusal_of(client: docker.DockerClient, plan: Plan, node: PlannedNode, files: Mapping[str, str]) -> str | None:
    description = trial_description(plan, SCRIPT, trial_arguments(node, files), [Mount(None, DATA, writable=True)])
    with temporary_container(client, description) as container:
        try:
            container.start()
        except APIError as error:
            if refusal := _limit_refusal(plan, str(error.explanation)):
                return refusal
            raise
        declared = "modules, parameters and users" if plan.spec.engine.modules else "parameters and users"
        what = f"with the declared {declared}" if node.kind == "data" else "as a sentinel"
        deadline, log = Deadline("a server with the declared parameters", TRIAL_SECONDS, POLL_SECONDS), ""
        while deadline.pause():
            container.reload()
            log = container.logs(tail=60).decode(errors="replace")
            if READY[node.kind] in log:
                return None
            if container.status == "exited":
                return f"{plan.image} does not start {what}: {relevant_lines(log)}"
    return f"{plan.image} did not start {what} within {TRIAL_SECONDS:.0f} s: {relevant_lines(log)}"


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
