"""Reads the configuration of a server from its Compose service: command, variables, mounted files and limits."""

import re
from collections.abc import Mapping
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Any

from topologies.compose.former_server import FormerServer, ReadFile, read_if_present
from topologies.compose.project import SERVER_IMAGE, SERVER_PROGRAM, ComposeProject, resolve
from topologies.compose.shell_command import server_command
from topologies.errors import InvalidInput
from topologies.spec.engine_candidates import guess_engine, has_floating_tag

SHELLS = ("sh", "bash", "ash", "dash")
OFFICIAL_IMAGE = re.compile(
    r"(?:.*/library/|[^/]+\.[^/]+/)?(?:library/)?redis(?:[:@].*)?|(?:.*/)?valkey/valkey(?:-bundle)?(?:[:@].*)?"
)
PASSWORD_VARIABLE = re.compile(r"(?:REDIS|VALKEY)\w*_(?:PASS|PASSWORD|AUTH)")
BITNAMI_VARIABLES = {
    "PASSWORD": "requirepass",
    "PORT_NUMBER": "port",
    "AOF_ENABLED": "appendonly",
    "IO_THREADS": "io-threads",
    "ACLFILE": "aclfile",
    "DISABLE_COMMANDS": "rename-command",
    "MASTER_HOST": "replicaof",
    "PRIMARY_HOST": "replicaof",
}
READ_KEYS = frozenset(
    {"image", "build", "command", "entrypoint", "environment", "env_file", "configs", "secrets", "labels", "mem_limit", "cpus"}
)
FORWARDED_KEYS = frozenset({"networks", "ports", "expose", "container_name", "hostname", "domainname", "profiles"})
"""The override keeps these."""
REASONS = {
    "volumes": "the stack has its own volumes, and `migrate` copies the data; data.folder chooses their disk",
    "healthcheck": "nodes have their own health check",
    "restart": "nodes restart automatically",
    "ulimits": "see limits.files and limits.processes",
    "deploy": "only its limits of memory and CPU are carried",
}


def server_of_service(project: ComposeProject, name: str) -> FormerServer:
    """The server as the project's files describe it."""
    service = project.services[name]
    server = _read_service(service, partial(_mounted_file, project, service))
    if project.unset and server.value("requirepass", default="absent") == "":
        server.unread.append("the value of requirepass")
    return server


def likely_passwords(project: ComposeProject, name: str, container: Any) -> list[str]:
    """The passwords that a running service may have, best first. Only its server can tell which one is right.

    The container has the values that variables had at its start, and the command and the files of its image. Variables such as
    REDIS_PASSWORD come last, for start scripts that cannot be read.
    """
    service = project.services[name]
    config = container.attrs["Config"]
    variables = dict(entry.partition("=")[::2] for entry in config["Env"] or ())
    entrypoint = config["Entrypoint"] if service.get("entrypoint") or "build" in service else ()
    started = {
        "image": service.get("image", ""),
        "entrypoint": [_escaped(word) for word in entrypoint or ()],
        "command": [_escaped(word) for word in config["Cmd"] or ()],
        "environment": {key: _escaped(value) for key, value in variables.items()},
    }
    passwords = [
        _read_service(started, partial(_file_in_container, container)).password,
        server_of_service(project, name).password,
        *(value for key, value in variables.items() if PASSWORD_VARIABLE.fullmatch(key)),
    ]
    return [password for password in passwords if password]


def require_password_variables(project: ComposeProject, name: str) -> None:
    """Raise InvalidInput if the service's password depends on a variable that is not set."""
    password = server_of_service(project, name).password
    passed_through = [key for key, value in (project.services[name].get("environment") or {}).items() if value is None]
    for variable in sorted({*project.unset, *passed_through}):
        try:
            with_value = resolve(project.files, project.env_files, project.given_name, variables={variable: "1"})
        except InvalidInput:  # it is part of a path or of a number
            continue
        if server_of_service(with_value, name).password != password:
            raise InvalidInput(
                f"the password of the service {name} depends on the variable {variable}, which is not set; export it, or name "
                "its file in COMPOSE_ENV_FILES"
            )


def variables_of(service: Mapping[str, Any]) -> dict[str, str]:
    return {key: _text(value) for key, value in (service.get("environment") or {}).items() if value is not None}


def _read_service(service: Mapping[str, Any], read: ReadFile) -> FormerServer:
    image = service.get("image", "")
    engine, version = guess_engine(image)
    server = FormerServer(engine or "redis", version if SERVER_IMAGE.fullmatch(image) else "")
    server.floating_image = image if SERVER_IMAGE.fullmatch(image) and has_floating_tag(image) else ""
    variables = variables_of(service)
    words = [_text(word) for word in (*(service.get("entrypoint") or ()), *(service.get("command") or ()))]
    unused = dict(variables)
    if "build" in service:
        server.unread.append("its Dockerfile")
    try:
        arguments = _arguments(words, variables, read)
    except ValueError:
        server.unread.append("the script that starts it")
        arguments = []
    is_started_directly = bool(SERVER_PROGRAM.search(" ".join(words)))
    if not is_started_directly:
        _read_image_settings(server, image, unused, read)
    if "valkey/valkey" in image and not service.get("entrypoint"):
        arguments += unused.pop("VALKEY_EXTRA_FLAGS", "").split()
    server.read_arguments(arguments, read)
    # Compose has put `${REDIS_PASSWORD}` into the command already, so only its value shows that the variable is used.
    values = {" ".join(value) for _, value in server.directives}
    for key, value in unused.items():
        if key.startswith(("REDIS_", "VALKEY_")) and key not in " ".join(words) and value not in values:
            server.left_out[key] = "the official image ignores it" if OFFICIAL_IMAGE.fullmatch(image) else "it is not known"
    _read_container(server, service)
    return server


def _text(value: object) -> str:
    return str(value).replace("$$", "$")


def _escaped(text: str) -> str:
    return text.replace("$", "$$")


def _arguments(words: list[str], variables: Mapping[str, str], read: ReadFile) -> list[str]:
    """The arguments of the server. Raises ValueError if a script decides them."""
    if len(words) > 2 and PurePosixPath(words[0]).name in SHELLS and re.fullmatch(r"-\w*c\w*", words[1]):
        words = server_command(words[2], variables, read)
    if words[:1] in (["exec"], ["docker-entrypoint.sh"]):
        return _arguments(words[1:], variables, read)
    if not words or words[0].startswith("-") or words[0].endswith(".conf"):
        return words
    if SERVER_PROGRAM.fullmatch(PurePosixPath(words[0]).name) or re.fullmatch(r"(/opt/bitnami/.*)?/run\.sh", words[0]):
        return words[1:]
    raise ValueError(words[0])


def _read_image_settings(server: FormerServer, image: str, variables: dict[str, str], read: ReadFile) -> None:
    """Apply what the image's own start script does, and take the variables that it reads out of `variables`."""
    if "bitnami" in image:
        _read_bitnami(server, image, variables, read)
    elif "redis-stack" in image:
        server.version = ""  # the official Redis 8 has its modules
        conf = ["/redis-stack.conf"] if read("/redis-stack.conf") else []
        server.read_arguments([*conf, *variables.pop("REDIS_ARGS", "").split()], read)
    elif image and not OFFICIAL_IMAGE.fullmatch(image):
        server.unread.append(f"the start script of the image {image}")


def _read_bitnami(server: FormerServer, image: str, variables: dict[str, str], read: ReadFile) -> None:
    prefix, folder = f"{server.engine.upper()}_", f"/opt/bitnami/{server.engine}/mounted-etc"
    server.add("appendonly", ["yes"], read)
    if "-cluster" in image:
        server.add("cluster-enabled", ["yes"], read)
    for variable, name in BITNAMI_VARIABLES.items():
        if value := variables.pop(prefix + variable, ""):
            server.add(name, [value], read)
    if file := variables.pop(f"{prefix}PASSWORD_FILE", ""):
        if password := read(file):
            server.add("requirepass", [password.rstrip("\n")], read)
        else:
            server.unread.append(f"the file {file}")
    if points := variables.pop(f"{prefix}RDB_POLICY", ""):
        server.add("save", points.replace("#", " ").split(), read)
    for conf in (f"{folder}/{server.engine}.conf", f"{folder}/overrides.conf"):
        if read(conf):
            server.read_conf(conf, read)
    server.read_arguments(variables.pop(f"{prefix}EXTRA_FLAGS", "").split(), read)


def _read_container(server: FormerServer, service: Mapping[str, Any]) -> None:
    limits = ((service.get("deploy") or {}).get("resources") or {}).get("limits") or {}
    server.memory_limit = max(0, int(service.get("mem_limit") or limits.get("memory") or 0))
    if cpus := float(service.get("cpus") or limits.get("cpus") or 0):
        server.fields["limits"] = {"cpus": round(cpus, 2)}
    if labels := service.get("labels"):
        server.fields["labels"] = {name: _text(value) for name, value in labels.items()}
    for key in sorted(service.keys() - READ_KEYS - FORWARDED_KEYS):
        server.left_out[key] = REASONS.get(key, "the toolkit sets up the containers of nodes itself")


def _mounted_file(project: ComposeProject, service: Mapping[str, Any], path: str) -> str | None:
    """The text of a file in the service's container, if it comes from the project."""
    inside = PurePosixPath(service.get("working_dir", "/data"), path)
    for section, folder in (("configs", "/"), ("secrets", "/run/secrets")):
        for entry in service.get(section) or ():
            if inside == PurePosixPath(folder, entry.get("target") or entry["source"]):
                source = project.config[section][entry["source"]]
                return _text(source["content"]) if "content" in source else read_if_present(Path(source.get("file", "")))
    for mount in sorted(service.get("volumes") or (), key=lambda mount: -len(mount["target"])):
        if inside.is_relative_to(mount["target"]):
            is_bound = mount["type"] == "bind"
            return read_if_present(Path(_text(mount["source"]), inside.relative_to(mount["target"]))) if is_bound else None
    return None


def _file_in_container(container: Any, path: str) -> str | None:
    if container.status != "running":
        return None
    code, content = container.exec_run(["cat", "--", path], stderr=False)
    return None if code else content.decode(errors="replace")
