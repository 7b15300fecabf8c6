"""Tells the commands that a source's modules send from those of its applications.

Newer versions of Search, and the script engine of Valkey 9.1, send CONFIG GET when they are loaded, and INFO commandstats counts
that. A blank server from the same image shows how often.
"""

import logging
from collections import Counter
from collections.abc import Mapping
from contextlib import closing

from docker.errors import APIError

from topologies.docker.containers.container import ContainerFailed
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.module_commands import read_start_statistics
from topologies.migration.probes import count_calls
from topologies.migration.source_server import SourceServer
from topologies.servers.replies import Reply, info_fields, text
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.modules.known import VECTOR_SETS

CONFIG_GET = "config|get"

log = logging.getLogger(__name__)


def calls_of_modules(
    server: SourceServer, modules: Mapping[str, Mapping[str, Reply]], calls: Counter[str]
) -> Counter[str] | None:
    """The part of a server's `calls` that its modules have sent, given its MODULE LIST. None if that cannot be found out."""
    if not modules.keys() - {VECTOR_SETS} or not calls[CONFIG_GET] or calls["config|resetstat"]:
        return Counter()
    if not server.is_container:
        return None
    paths = [text(module.get("path", "")) for module in modules.values()]
    try:
        with closing(docker_client(LOCAL_HOST)) as client:
            image = client.api.inspect_container(server.host)["Image"]
            statistics = read_start_statistics(client, image, [path for path in paths if path.startswith("/")])
    except (ContainerFailed, APIError) as error:
        log.info("no blank server starts with the modules of %s: %s", server, error)
        return None
    sent = count_calls(info_fields(statistics))
    if "lua" in modules and sent[CONFIG_GET]:  # it asks again for each new interpreter
        sent[CONFIG_GET] += calls["script|flush"] + calls["function|flush"]
    return sent
