"""Checks a plan against the data of nodes that cannot be asked: they are down, stopped, silent or still loading.

Only a server knows how much memory data takes, so a temporary one loads the node's files. It cannot change them.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

import docker
from requests.exceptions import RequestException

from topologies.docker.containers.container import Mount, temporary_container
from topologies.docker.containers.node_containers import relevant_lines
from topologies.docker.engine.engine_state import EngineState, FoundVolume
from topologies.docker.images.server_command import FIND_CLIENT, server_command
from topologies.docker.volumes.volume_files import any_image, read_files
from topologies.plan.config_files import as_file
from topologies.plan.nodes import Plan, PlannedNode
from topologies.plan.redis_conf_parameters import data_node_parameters
from topologies.provision.preflight.conflicts import of_more_databases
from topologies.provision.preflight.parameter_trial import FOLDER, trial_description
from topologies.remedies import Message, advised
from topologies.servers.capacity import TOLERANCE, consent_to_evict, evictable_limit
from topologies.stack.consent import has_consent
from topologies.stack.inventory import evicts_any_key
from topologies.util.byte_sizes import MIB, format_bytes

STALL_POLLS = 6000
KILLED = 128 + 9
LOAD_SCRIPT = f"""
printf '%s' "$0" > trial.conf
manifest=appendonlydir/appendonly.aof.manifest
if [ "$1" != no ] && [ -e "/stored/$manifest" ]; then
    mkdir appendonlydir && ln -s /stored/appendonlydir/*.*.*.* appendonlydir/
    # A server opens the last file for writing.
    {{ cat "/stored/$manifest" && echo 'file trial.aof seq 2000000000 type i'; }} > "$manifest" && : > appendonlydir/trial.aof
    echo 'appendonly yes' >> trial.conf
elif [ -e /stored/dump.rdb ]; then
    ln -s /stored/dump.rdb dump.rdb
fi
eval "$2 >&2 &"
client=$({FIND_CLIENT})
before='' still=0
while now=$(timeout 600 "$client" INFO persistence 2>/dev/null | grep -E '^loading(_loaded_bytes)?:' || :); do
    case $now in loading:0*) break ;; "$before") still=$((still + 1)) ;; *) before=$now still=0 ;; esac
    [ "$still" -lt {STALL_POLLS} ] || {{ echo 'Error: the load makes no progress' >&2; exit 1; }}
    kill -0 $! 2>/dev/null || {{ wait $!; exit; }}
    sleep 0.1
done
"$client" INFO memory | sed -n 's/^used_memory://p'
"""
"""Prints the bytes that the data in /stored takes.

$0 is the configuration, $1 the `appendonly` of the node's last run, and $2 the command that starts the server.
"""
TRIAL_PARAMETERS = {"maxmemory": "0", "appendonly": "no", "save": "", "auto-aof-rewrite-percentage": "0", "dir": FOLDER}


@dataclass(frozen=True)
class LastRun:
    """The settings with which a node ran last. `maxmemory` is None when an earlier release has not noted it."""

    maxmemory: int | None
    append_only: str
    keeps_nothing: bool


def last_run(server_conf: str, identity: Mapping[str, str]) -> LastRun:
    """Read a node's last settings from its identity file (as of its start) and server.conf (later changes). Pure."""
    noted = dict(line.split(" ", 1) for line in server_conf.splitlines() if " " in line)
    limit = noted.get("maxmemory", "0")
    limit = identity.get("maxmemory", "") if limit == "0" else limit  # it has none while it is closed for a restore
    append_only = noted.get("appendonly", "")
    keeps_nothing = (identity.get("persistence"), append_only, noted.get("save", '""')) == ("no", "no", '""')
    return LastRun(_bytes(limit) if limit else None, append_only, keeps_nothing)


def _bytes(text: str) -> int:
    """A size as CONFIG REWRITE writes it."""
    units = {"kb": 1024, "mb": MIB, "gb": 1024 * MIB}
    return int(text[:-2]) * units[text[-2:]] if text[-2:] in units else int(text)


def problems(
    client: docker.DockerClient, state: EngineState, plan: Plan, nodes: Iterable[PlannedNode], former_limit: int | None
) -> Iterator[str | Message]:
    """Why the data of those `nodes` that are on this engine does not fit the plan.

    `former_limit` is the maxmemory of the last update, if the stack is up.
    """
    volumes = {volume.name: volume for volume in state.volumes if volume.identity}
    stored = [node for node in nodes if node.docker_host == state.docker_host and node.volume in volumes]
    image = any_image(state, plan)
    if not stored or image is None:
        return
    files = read_files(client, plan.stack, [node.volume for node in stored], image, "server.conf")
    for node in stored:
        volume = volumes[node.volume]
        yield from _databases_problem(plan, node, volume)
        last = last_run(files[node.volume] or "", volume.identity)
        if problem := _memory_problem(client, plan, node, last, former_limit or last.maxmemory):
            yield problem


def _databases_problem(plan: Plan, node: PlannedNode, volume: FoundVolume) -> Iterator[str]:
    for reason in of_more_databases(plan, volume):
        yield f"{node.name} cannot say which of its databases hold keys: {reason}; set that back until the node answers"


def _memory_problem(
    client: docker.DockerClient, plan: Plan, node: PlannedNode, last: LastRun, former: int | None
) -> str | Message | None:
    """Explain why a node's stored data may not fit a lowered maxmemory; None if it fits.

    If the `former` limit is unknown, only data that is proven too large is refused.
    """
    limit, policy = plan.spec.memory.maxmemory, plan.spec.memory.eviction
    if last.keeps_nothing or (former is not None and former <= limit):
        return None
    declared = f"memory.maxmemory is {format_bytes(limit)}"
    remedy = "set memory.maxmemory higher, or bring the stack up with the former value and delete keys first"
    loaded = _load(client, plan, node, last)
    if isinstance(loaded, str):
        return f"{declared}, and it is not known whether the data of {node.name} fits: {loaded}; {remedy}" if former else None
    if loaded <= limit * (1 if former else TOLERANCE):
        return None
    effect = "refuse every write" if policy == "noeviction" else f"evict keys at once ({policy})"
    size = f"{'more than ' if loaded == node.memory_limit_bytes else ''}{format_bytes(loaded)}"
    problem = f"{declared}, but the stored data of {node.name} takes {size}: it would {effect}; {remedy}"
    if not evicts_any_key(policy) or loaded > evictable_limit(plan.spec.memory):
        return problem
    if has_consent(plan.stack) or plan.spec.change.accept_loss:
        return None
    return advised(problem, consent_to_evict(plan.stack))


def _load(client: docker.DockerClient, plan: Plan, node: PlannedNode, last: LastRun) -> int | str:
    """Measure a node's data in a temporary server. Returns bytes, capped at the container limit, or an error message."""
    server = server_command("trial.conf", modules=plan.spec.engine.modules or ())
    arguments = [as_file(data_node_parameters(plan.spec) | TRIAL_PARAMETERS), last.append_only, server]
    with temporary_container(
        client, trial_description(plan, LOAD_SCRIPT, arguments, [Mount(node.volume, "/stored")])
    ) as container:
        container.start()
        try:
            code = container.wait()["StatusCode"]
        except RequestException as error:
            return f"a temporary server did not finish loading it ({error})"
        answer = container.logs(stderr=False).decode(errors="replace").strip()
        if code == KILLED:
            return node.memory_limit_bytes
        if answer.isdecimal():
            return int(answer)
        return f"a temporary server cannot load it ({relevant_lines(container.logs(tail=60).decode(errors='replace'))})"
