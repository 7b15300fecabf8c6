"""Starts a temporary server with the declared parameters, users and limits, before any node gets them.

A value that the server refuses would otherwise be in the file of every node, and each would fail at its next start. The lists in
topologies/node/parameters/ find most of that without a server. This finds the rest, with any image, in preview too.
"""

import contextlib
import time
from collections.abc import Iterator, Sequence

import docker
from docker.errors import APIError
from docker.models.containers import Container
from docker.types import Ulimit

from topologies.hosts import owned_objects
from topologies.hosts.engine_state import EngineState
from topologies.hosts.node_containers import relevant_lines
from topologies.plan.config_files import as_file
from topologies.plan.nodes import PARAMETERS_LABEL, Plan
from topologies.plan.redis_conf_parameters import data_node_parameters

PARAMETER_TRIAL = "parameter-trial"
"""Purpose of the container that this module creates."""
TRIAL_SECONDS = 15.0
POLL_SECONDS = 0.05
LIMIT_REFUSED = "error setting rlimit"
READY = "Ready to accept connections"
FOLDER = "/tmp"  # noqa: S108 - inside the container
SCRIPT = 'printf "%s" "$0" > /tmp/trial.conf; exec "$(command -v redis-server || command -v valkey-server)" /tmp/trial.conf'


def has_changed(plan: Plan, state: EngineState) -> bool:
    """Whether an existing stack gets other parameters or another image. A label of the carrier has those of the last `up`."""
    carrier = next((container for container in state.containers if container.name == plan.carrier), None)
    return carrier is not None and carrier.labels.get(PARAMETERS_LABEL) != plan.carrier_labels.get(PARAMETERS_LABEL)


def is_due(plan: Plan, state: EngineState) -> bool:
    """Whether there are declared parameters that no server has tried yet."""
    is_new = all(container.name != plan.carrier for container in state.containers)
    return PARAMETERS_LABEL in plan.carrier_labels and plan.image in state.images and (is_new or has_changed(plan, state))


def refusal(client: docker.DockerClient, plan: Plan) -> str | None:
    """Why the planned image does not start with the declared parameters; None when it starts.

    A server that neither starts nor ends within 15 s proves nothing, so it is accepted.
    """
    users = {f"user {name}": f"off {rules}" for name, rules in plan.spec.users.items()}
    configuration = as_file({**data_node_parameters(plan.spec), **users, "dir": FOLDER, "logfile": ""})
    with trial_container(client, plan, [SCRIPT, configuration]) as container:
        try:
            container.start()
        except APIError as error:
            if LIMIT_REFUSED not in str(error.explanation):
                raise
            return (
                f"limits.files is {plan.spec.limits.files}, which is more open files than this Docker engine allows, so no node "
                "would start. Choose less, or raise the engine's own limit (LimitNOFILE of its service) and restart it"
            )
        deadline = time.monotonic() + TRIAL_SECONDS
        while time.monotonic() < deadline:
            container.reload()
            log = container.logs(tail=60).decode(errors="replace")
            if READY in log:
                return None
            if container.status == "exited":
                return f"{plan.image} does not start with the declared parameters and users: {relevant_lines(log)}"
            time.sleep(POLL_SECONDS)
    return None


@contextlib.contextmanager
def trial_container(
    client: docker.DockerClient, plan: Plan, script: Sequence[str], volumes: dict[str, dict[str, str]] | None = None
) -> Iterator[Container]:
    """A container for a shell script with its arguments: without network or password, limited like a node, always removed."""
    container = client.containers.create(
        plan.image,
        ["-c", *script],
        entrypoint=["sh"],
        user=plan.user,
        network_mode="none",
        tmpfs={FOLDER: "rw,size=64m"},
        volumes=volumes,
        working_dir=FOLDER,
        read_only=True,
        cap_drop=["ALL"],
        mem_limit=plan.data_nodes[0].memory_limit_bytes,
        memswap_limit=plan.data_nodes[0].memory_limit_bytes,
        ulimits=[Ulimit(name="nofile", soft=plan.spec.limits.files, hard=plan.spec.limits.files)],
        labels=owned_objects.labels(PARAMETER_TRIAL, plan.stack),
    )
    try:
        yield container
    finally:
        with contextlib.suppress(APIError):
            container.remove(force=True)
