"""Asks real servers for their parameters and commands, and writes the lists in topologies/node/.

usage: python toolchain/record_parameters.py [redis-8.0 valkey-8.1 …]     default: all of our images on the Docker engine

It sets each parameter to its current value, to see whether it can change at run time, and to impossible values, because the error
message names type, range or choices. For parameters that are fixed at the start, it starts a second server in the same container.
"""

import contextlib
import json
import re
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import redis

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import DEFAULT_NETWORK, TEMPORARY, ContainerDescription, temporary_container
from topologies.docker.engine.docker_client import docker_client
from topologies.paths import COMMAND_LISTS, PARAMETER_LISTS
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.server_parameters import OWNED
from topologies.util.waiting import retry

REPOSITORY = "redis-topologies/node"
IMPOSSIBLE = ("garbage()", "9223372036854775807", "0", "-2")
"""Every typed parameter refuses at least one of these values, with a message about its type."""
OLD_WORDS = ("slave", "master", "ziplist", "_", "lua-")
"""Of two names for one parameter, the older one contains such a word."""
BOOT_SECONDS = 3
MOVING = ("replica-priority", "cluster-allow-replica-migration")
"""Changed during a switchover or a move of slots, so another value is no drift."""


@contextlib.contextmanager
def running(image: str) -> Iterator[Any]:
    """A server without configuration, removed afterwards."""
    server = "valkey-server" if "valkey" in image else "redis-server"
    command = [server, "--bind", "0.0.0.0", "--protected-mode", "no", "--save", ""]  # noqa: S104 - for this machine alone
    labels = owned_objects.labels("record-parameters", "-")
    description = ContainerDescription(
        image=image, command=[*command, "--dir", TEMPORARY], labels=labels, network=DEFAULT_NETWORK
    )
    with temporary_container(docker_client(LOCAL_HOST), description) as container:
        container.start()
        yield container


def connect(container: Any) -> Any:
    """A connection to the server in the container; waits until it answers."""
    container.reload()
    address = next(iter(container.attrs["NetworkSettings"]["Networks"].values()))["IPAddress"]
    connection: Any = redis.Redis(address, decode_responses=True)
    retry("the server", connection.ping, 10, on=redis.ConnectionError)
    return connection


def answer(connection: Any, *pairs: str) -> str:
    """Why CONFIG SET refused the pairs; empty when it accepted them."""
    try:
        connection.execute_command("CONFIG", "SET", *pairs)
    except redis.RedisError as error:
        return str(error).rpartition(" - ")[2]
    return ""


def boot_answer(container: Any, server: str, name: str, value: str) -> str:
    """Why a second server does not start with this value; empty when it starts. It is stopped after some seconds."""
    command = ["timeout", str(BOOT_SECONDS), server, "--port", "0", "--save", "", f"--{name}", value]
    _, output = container.exec_run(command, workdir=TEMPORARY)
    text = output.decode(errors="replace")
    if "FATAL CONFIG FILE ERROR" not in text:
        return ""
    return str(text.strip().splitlines()[-1])


def describe(answers: list[str]) -> dict[str, Any]:
    """Type, range and choices of a parameter, from the error messages for impossible values."""
    text = "\n".join(answers)
    if "must be 'yes' or 'no'" in text:
        return {"type": "flag"}
    if choices := re.search(r"must be one of the following: (.*)", text):
        return {"type": "choice", "choices": choices[1].split(", ")}
    kind = (
        "memory" if "memory value" in text
        else "memory-or-percent" if "memory or percent value" in text
        else "octal" if "octal number" in text
        else "integer" if "parsed into an integer" in text
        else "text"
    )  # fmt: skip
    found: dict[str, Any] = {"type": kind}
    if limits := re.search(r"must be between (-?\d+) and (-?\d+) inclusive", text):
        found["range"] = [int(limits[1]), int(limits[2])]
    return found


def other_value(value: str, known: dict[str, Any]) -> str:
    """A valid value that differs from `value`."""
    if known["type"] == "flag":
        return "no" if value == "yes" else "yes"
    if known["type"] == "choice":
        return next(str(choice) for choice in known["choices"] if choice != value)
    if known["type"] == "text":
        return "other"
    return str(int(value) - 1 if int(value) == known.get("range", (0, None))[1] else int(value) + 1)


def aliases(connection: Any, values: dict[str, str], parameters: dict[str, dict[str, Any]]) -> dict[str, str]:
    """Newer names by older name: another parameter that changes together with one whose name has an old word."""
    found = {}
    for name, value in values.items():
        if not any(word in name for word in OLD_WORDS):
            continue
        newer = [name.replace("_", "-").replace("slave", "replica")]
        if parameters[name]["live"]:
            if answer(connection, name, other_value(value, parameters[name])):
                continue
            now = connection.config_get("*")
            newer = [other for other, before in values.items() if other != name and now[other] != before]
            answer(connection, name, value)
        for other in newer:
            if other in values and not any(word in other for word in OLD_WORDS):
                found[name] = other
    return found


def record(image: str) -> dict[str, Any]:
    """The parameters of the server in an image."""
    server = "valkey-server" if "valkey" in image else "redis-server"
    with running(image) as container:
        connection = connect(container)
        info = connection.info("server")
        values = dict(sorted(connection.config_get("*").items()))
        parameters: dict[str, dict[str, Any]] = {}
        for name, value in values.items():
            refusal = answer(connection, name, value)
            if "immutable" in refusal or "protected" in refusal:
                parameters[name] = {"live": False}
                continue
            answers = []
            for impossible in IMPOSSIBLE:
                answers.append(answer(connection, name, impossible))
                if not answers[-1] and (refusal := answer(connection, name, value)) and "bind" not in name:
                    print(f"{image}: {name} could not be restored: {refusal}", file=sys.stderr)
            parameters[name] = {"live": True, **describe(answers)}
        old = aliases(connection, values, parameters)
        fixed = [name for name in values if not parameters[name]["live"] and name not in old]
        with ThreadPoolExecutor(4) as pool:
            asked = {
                name: [pool.submit(boot_answer, container, server, name, impossible) for impossible in IMPOSSIBLE]
                for name in fixed
            }
            for name, futures in asked.items():
                parameters[name] |= describe([future.result() for future in futures])
    for name, value in values.items():
        if name not in (*OWNED, *MOVING, *old) and not name.startswith("tls-"):
            parameters[name]["default"] = value
    for name, newer in old.items():
        parameters[name] = {"alias_of": newer}
    return {**server_of(image, info), "parameters": parameters}


def record_commands(image: str) -> dict[str, Any]:
    """The commands of the server in an image, by ACL category."""
    with running(image) as container:
        connection = connect(container)
        categories = {name: sorted(connection.acl_cat(name)) for name in sorted(connection.acl_cat())}
        return {**server_of(image, connection.info("server")), "categories": categories}


def server_of(image: str, info: dict[str, Any]) -> dict[str, str]:
    return {
        "engine": "valkey" if "valkey" in image else "redis",
        "version": str(info.get("valkey_version") or info["redis_version"]),
    }


def write(target: Path, found: dict[str, Any], section: str) -> None:
    """Write one entry per line, so that the differences between versions are easy to read."""
    lines = ",\n".join(f"    {json.dumps(name)}: {json.dumps(known)}" for name, known in found[section].items())
    head = "".join(f"  {json.dumps(key)}: {json.dumps(found[key])},\n" for key in ("engine", "version"))
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(f'{{\n{head}  "{section}": {{\n{lines}\n  }}\n}}\n')


def main(names: list[str]) -> None:
    tags = [f"{REPOSITORY}:{name}" for name in names] or sorted(
        tag for image in docker_client(LOCAL_HOST).images.list(REPOSITORY) for tag in image.tags
    )
    for tag in tags:
        name = f"{tag.partition(':')[2]}.json"
        commands = record_commands(tag)
        write(COMMAND_LISTS / name, commands, "categories")
        found = record(tag)
        write(PARAMETER_LISTS / name, found, "parameters")
        print(f"{name}: {found['engine']} {found['version']}, {len(found['parameters'])} parameters")


if __name__ == "__main__":
    main(sys.argv[1:])
