"""Starts a temporary server with the declared parameters, users, modules and limits, before any node gets them.

A value that the server refuses would otherwise be in the file of every node, and each would fail at its next start. The lists in
topologies/node/parameters/ find most of that without a server. This finds the rest, with any image, in preview too.
"""

from collections.abc import Sequence

import docker
from docker.errors import APIError

from topologies.hosts import owned_objects
from topologies.hosts.container import MIB, ContainerDescription, Mount, temporary_container
from topologies.hosts.engine_state import EngineState
from topologies.hosts.node_containers import relevant_lines
from topologies.plan.config_files import as_file
from topologies.plan.nodes import PARAMETERS_LABEL, Plan
from topologies.plan.redis_conf_parameters import data_node_parameters
from topologies.waiting import Wait

PARAMETER_TRIAL = "parameter-trial"
"""Purpose of the container that this module creates."""
TRIAL_SECONDS = 15.0
POLL_SECONDS = 0.05
LIMIT_REFUSED = "error setting rlimit"
READY = "Ready to accept connections"
FOLDER = "/tmp"  # noqa: S108 - inside the container
START_SERVER = '"$(command -v redis-server || command -v valkey-server)" trial.conf $modules'
SCRIPT = f'printf "%s" "$0" > trial.conf; exec {START_SERVER}'


def has_changed(plan: Plan, state: EngineState) -> bool:
    """Whether the parameters or the image differ from those of the last `up`, which a label of the carrier records."""
    carrier = next((container for container in state.containers if container.name == plan.carrier), None)
    return carrier is not None and carrier.labels.get(PARAMETERS_LABEL) != plan.carrier_labels.get(PARAMETERS_LABEL)


def is_due(plan: Plan, state: EngineState) -> bool:
    """Whether there are declared parameters that no server has tried yet."""
    is_new = all(container.name != plan.carrier for container in state.containers)
    return PARAMETERS_LABEL in plan.carrier_labels and (is_new or has_changed(plan, state))


def refusal(client: docker.DockerClient, plan: Plan) -> str | None:
    """Why the planned image does not start with the declared parameters; None when it starts.

    A server that neither starts nor ends within 15 s proves nothing, so it is accepted.
    """
    users = {f"user {name}": f"off {rules}" for name, rules in plan.spec.users.items()}
    configuration = as_file({**data_node_parameters(plan.spec), **users, "dir": FOLDER, "logfile": ""})
    with temporary_container(client, trial_description(plan, SCRIPT, [configuration])) as container:
        try:
            container.start()
        except APIError as error:
            if LIMIT_REFUSED not in str(error.explanation):
                raise
            return (
                f"limits.files is {plan.spec.limits.files}, which is more open files than this Docker engine allows, so no node "
                "would start. Choose less, or raise the engine's own limit (LimitNOFILE of its service) and restart it"
            )
        wait = Wait("a server with the declared parameters", TRIAL_SECONDS, POLL_SECONDS)
        while wait.pause():
            container.reload()
            log = container.logs(tail=60).decode(errors="replace")
            if READY in log:
                return None
            if container.status == "exited":
                declared = "modules, parameters and users" if plan.spec.engine.modules else "parameters and users"
                return f"{plan.image} does not start with the declared {declared}: {relevant_lines(log)}"
    return None


def trial_description(plan: Plan, script: str, arguments: Sequence[str], mounts: Sequence[Mount] = ()) -> ContainerDescription:
    """A container without network or password, limited like a node. The script runs in FOLDER, and may use START_SERVER."""
    return ContainerDescription(
        image=plan.image,
        command=["sh", "-c", f"cd {FOLDER} || exit; {script}", *arguments],
        labels=owned_objects.labels(PARAMETER_TRIAL, plan.stack),
        environment={"modules": " ".join(f"--loadmodule {module}" for module in plan.spec.engine.modules or ())},
        user=plan.user,
        mounts=mounts,
        memory_mib=-(-plan.data_nodes[0].memory_limit_bytes // MIB),
        tmp_mib=64,
        ulimits={"nofile": plan.spec.limits.files},
    )
