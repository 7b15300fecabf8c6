"""Asks a node image what it is. Its tag and the declared version may say something else."""

import contextlib
import re
from dataclasses import dataclass
from typing import Any

from docker.errors import APIError

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, ContainerFailed, run_container
from topologies.docker.engine.snap import SNAP_PROBLEM, is_snap
from topologies.docker.images.server_command import FIND_SERVER
from topologies.errors import InvalidInput, Unreachable
from topologies.paths import cache_folder
from topologies.spec.engine_versions import EngineName, Release, release

PURPOSE, NO_STACK = "image-question", "-"
MODULE_FOLDERS = ("/usr/local/lib/redis/modules", "/usr/lib/valkey")
"""The entrypoints of redis and valkey-bundle load every module in these. Nodes do not run an image's entrypoint."""
QUESTION = f"""
server=$({FIND_SERVER})
[ -n "$server" ] || {{ echo 'it has neither redis-server nor valkey-server' >&2; exit 1; }}
answer=$("$server" --version) || exit
echo "server $answer"
for folder in {" ".join(MODULE_FOLDERS)}; do
    for module in "$folder"/*.so; do [ ! -s "$module" ] || echo "module $module"; done
done
while IFS=: read -r name _; do echo "user $name"; done < /etc/passwd || :
"""


@dataclass(frozen=True)
class ImageFacts:
    """`version` is the exact one. `modules` are the paths of those that the image loads by itself."""

    name: EngineName
    version: str
    modules: tuple[str, ...] = ()
    users: tuple[str, ...] = ()

    @property
    def release(self) -> Release:
        return release(self.name, self.version)


def read_facts(client: Any, image: str) -> ImageFacts:
    """Of an image that the engine has. The answer is cached by the image's id. Raises InvalidInput when it has no server."""
    image_id = client.api.inspect_image(image)["Id"]
    cached = cache_folder() / "image-facts" / image_id.rpartition(":")[2]
    with contextlib.suppress(OSError, ValueError):
        return parse_facts(cached.read_text(encoding="utf-8"))
    owned_objects.remove_abandoned(client, PURPOSE, NO_STACK)
    question = ContainerDescription(
        image=image_id, command=["sh", "-c", QUESTION], labels=owned_objects.labels(PURPOSE, NO_STACK)
    )
    try:
        answer = run_container(client, question).decode(errors="replace") + "end\n"
        facts = parse_facts(answer)
    except (ContainerFailed, APIError, ValueError) as error:
        reason = error.explanation if isinstance(error, APIError) else error
        if "operation not permitted" in str(reason).lower() and is_snap(client.info()):
            raise Unreachable(SNAP_PROBLEM) from None
        raise InvalidInput(f"no node can run the image {image}: {reason!s}; it needs a server, its client and sh") from None
    with contextlib.suppress(OSError):
        cached.parent.mkdir(parents=True, exist_ok=True)
        cached.write_text(answer, encoding="utf-8")
    return facts


def parse_facts(answer: str) -> ImageFacts:
    """Raises ValueError for an answer without a version, or one that was cut off. Pure."""
    # "Redis server v=8.8.0 …", "Valkey server v=9.1.2 …", and of Valkey 7.2 "Server v=7.2.5 …"
    server = re.search(r"^server (\w+).*? v=(\d+\.\d+\.\d+)", answer, re.MULTILINE)
    if not (server and answer.endswith("\nend\n")):
        raise ValueError("its server does not tell its version")
    modules, users = (tuple(re.findall(rf"^{kind} (.+)$", answer, re.MULTILINE)) for kind in ("module", "user"))
    return ImageFacts("redis" if server[1] == "Redis" else "valkey", server[2], modules, users)
