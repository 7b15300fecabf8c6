"""Proves that an image with a bug in loading data reads what another version has written, before a node gets it.

The image's own checker reads each node's files, and a fresh snapshot such as a new replica would get. It holds one key at a time.
"""

from collections.abc import Iterator
from dataclasses import replace

import docker

from topologies.data.unreadable_entries import Server, may_misread, unreadable_entry
from topologies.docker.containers.container import NO_NETWORK, Mount, temporary_container
from topologies.docker.containers.node_containers import relevant_lines
from topologies.docker.engine.engine_state import EngineState
from topologies.docker.images.server_command import FIND_SERVER
from topologies.plan.config_files import CONFIG, SCRIPTS
from topologies.plan.nodes import Plan, PlannedNode
from topologies.provision.preflight.parameter_trial import trial_description
from topologies.spec.engine_versions import UNRECORDED_VERSIONS

# Under that name a server is its own checker. Sentinels would take the client for a replica of a primary, so a primary
# sends no snapshot while it has a replica.
CHECK_SCRIPT = f"""
ln -s "$({FIND_SERVER})" redis-check-rdb || exit
check() {{ ./redis-check-rdb "$1" > said 2>&1 || {{ echo "in $2"; tail -n 20 said; return 1; }}; }}
if [ -n "$0" ]; then
    . "$0/node.env"
    shared={CONFIG}/$KIND TLS=${{TLS_MODE#off}}
    . {CONFIG}/{SCRIPTS}/common.sh
    case $(me INFO replication keyspace) in
        *role:master*state=online*) ;;
        *role:master*:keys=* | *master_link_status:up*:keys=*) reply_seconds=86400 me --rdb - | check /dev/stdin memory || exit ;;
    esac
fi
manifest=/stored/appendonlydir/appendonly.aof.manifest
if ! grep -qsx 'appendonly no' /stored/server.conf && [ -e "$manifest" ]; then
    files=$(sed -n 's|^file \\([^ ]*\\.rdb\\) .*type b.*|/stored/appendonlydir/\\1|p' "$manifest")
else
    files=$(ls /stored/dump.rdb 2>/dev/null)
fi
for file in $files; do check "$file" files || exit; done
"""
"""$0 is the configuration folder of a node that runs, or empty."""
IN_FILES = "in files"


def nodes_at_risk(state: EngineState, plan: Plan, reader: Server) -> list[PlannedNode]:
    """The nodes on this Docker host whose data the planned server may misread. Pure."""
    identities = {volume.name: volume.identity for volume in state.volumes}
    found = []
    for node in plan.data_nodes:
        identity = identities.get(node.volume)
        if not identity or node.docker_host != state.docker_host:
            continue
        name = identity.get("engine", reader[0])
        if may_misread(reader, (name, identity.get("version", UNRECORDED_VERSIONS[name]))):
            found.append(node)
    return found


def problems(client: docker.DockerClient, state: EngineState, plan: Plan) -> Iterator[str]:
    """Why the planned server must not get the data of a node on this Docker host."""
    reader = plan.spec.engine.name, plan.spec.engine.exact_version
    for node in nodes_at_risk(state, plan, reader):
        failure = _check(client, plan, node, is_running=_is_running(state, node))
        if not failure:
            continue
        error = unreadable_entry(reader, node.name, failure)
        if error is None:
            yield f"it is not known whether {' '.join(reader)} can read the data of {node.name}: {relevant_lines(failure)}"
        elif failure.startswith(IN_FILES):
            yield f"{error!s}. If the data is changed already, write new files first: BGREWRITEAOF or BGSAVE on each node"
        else:
            yield str(error)


def _is_running(state: EngineState, node: PlannedNode) -> bool:
    """A container that Docker is restarting has no network to join."""
    status: str | None = state.inspections.get(node.container, {}).get("State", {}).get("Status")
    return status == "running"


def _check(client: docker.DockerClient, plan: Plan, node: PlannedNode, *, is_running: bool) -> str:
    """What the checker says about data that it cannot read; empty if it reads all."""
    mounts = [Mount(node.volume, "/stored")]
    arguments = [""]
    network = NO_NETWORK
    if is_running:
        mounts.append(Mount(plan.config_volume, CONFIG))
        arguments = [f"{CONFIG}/{node.name}"]
        network = f"container:{node.container}"
    description = replace(trial_description(plan, CHECK_SCRIPT, arguments, mounts), network=network)
    with temporary_container(client, description) as container:
        container.start()
        code = container.wait(timeout=None)["StatusCode"]
        log: str = container.logs().decode(errors="replace")
    return (log or f"its checker exited with code {code}") if code else ""
