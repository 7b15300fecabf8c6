"""A Compose project, as `docker compose config` resolves it."""

import json
import logging
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import Any

from topologies.compose.override_file import is_generated
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import InvalidInput, Unreachable, UsageError
from topologies.spec.host_names import LOCAL_HOST

log = logging.getLogger(__name__)

LABEL = "com.docker.compose"
DEFAULT_FILES = ("compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml")
DEFAULT_OVERRIDES = (
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
)
"""Compose reads the first that exists of each list."""
OLDEST_COMPOSE = (2, 24, 4)
"""The first with the tag `!override`."""
SERVER_IMAGE = re.compile(r"(?:.*/)?(?:redis|valkey)(?:-stack|-stack-server|-bundle|-server|-cluster)?(?:[:@][^/]*)?")
SERVER_PROGRAM = re.compile(r"\b(?:redis|valkey)-server\b")
OTHER_PROGRAM = re.compile(r"-sentinel\b|(?:redis|valkey)-(?:cli|benchmark)\b")


@dataclass(frozen=True)
class ComposeProject:
    """`files` are the user's own. `config` is resolved, and has `$$` for each dollar sign. `unset` are undefined variables.

    `named_files` are those of COMPOSE_FILE, with our override if it is there. `needs_options`: the containers were started with
    `--file` or `--env-file`, so a plain `docker compose` would see another project.
    """

    files: tuple[Path, ...]
    config: Mapping[str, Any]
    unset: tuple[str, ...] = ()
    env_files: tuple[Path, ...] = ()
    named_files: tuple[Path, ...] = ()
    needs_options: bool = False

    @property
    def folder(self) -> Path:
        return self.files[0].parent

    @property
    def services(self) -> Mapping[str, Mapping[str, Any]]:
        return self.config.get("services") or {}

    @property
    def redis_services(self) -> list[str]:
        return [name for name, service in self.services.items() if _is_server(name, service)]

    def command(self, *overrides: Path) -> list[str]:
        """The beginning of a Compose command for this project, with further files."""
        return _command((*self.files, *overrides), self.env_files)

    def with_file(self, override: Path) -> "ComposeProject":
        """The project with one more file. Raises InvalidInput."""
        return resolve((*self.files, override), env_files=self.env_files)


def _is_server(name: str, service: Mapping[str, Any]) -> bool:
    command = " ".join((*(service.get("entrypoint") or ()), *(service.get("command") or ())))
    if SERVER_PROGRAM.search(command):
        return "--sentinel" not in command
    if OTHER_PROGRAM.search(command):
        return False
    build = service.get("build")
    if build and (SERVER_IMAGE.fullmatch(name) or "--requirepass" in command):
        return True
    return bool(SERVER_IMAGE.fullmatch(service.get("image", "")))


def read_project(*given: Path) -> ComposeProject:
    """Resolve a project without the override that this toolkit has written.

    Several files are the project. One file stands for the project that it belongs to, and none for that of the current folder.
    """
    if len(given) > 1:
        return _resolve_own(given)
    folders = [Path(), *(file.parent for file in given)]
    for folder in dict.fromkeys(folders):
        if project := _project_in(folder, *given):
            return project
    if not given:
        raise UsageError(f"{Path.cwd()} has no compose.yaml; run this in the folder of your project, or set COMPOSE_FILE")
    return _resolve_own(_with_default_override(given[0]))


def _project_in(folder: Path, member: Path | None = None) -> ComposeProject | None:
    """The project that Compose runs in a folder; None if there is none, or the file `member` is not part of it."""

    def has_member(files: Sequence[Path]) -> bool:
        return bool(files) and (member is None or member.resolve() in [file.resolve() for file in files])

    named = _named_files(folder)
    main = _first(folder, DEFAULT_FILES)
    files = named or (_with_default_override(main) if main else ())
    known = {file.resolve() for file in (*files, folder / ".env")}
    for start in _starts(folder):
        started_files = named or start.files
        if known.issuperset(file.resolve() for file in (*started_files, *start.env_files)) or not has_member(started_files):
            continue
        project = _resolve_own(started_files, start.env_files)
        if project.config["name"] == start.project:  # else it is another project from the same files
            return replace(project, named_files=named, needs_options=True)
    if not has_member(files):
        return None
    return replace(_resolve_own(files, _default_env_files(folder, files[0].parent)), named_files=named)


def _resolve_own(files: Sequence[Path], env_files: Sequence[Path] = ()) -> ComposeProject:
    own = [file for file in files if not is_generated(file)]
    if not own:
        raise UsageError(f"{files[0]} is the override of this toolkit; name your own Compose file")
    return resolve(own, env_files=env_files)


def _named_files(folder: Path) -> tuple[Path, ...]:
    """The files of COMPOSE_FILE. Compose itself reads the variable, from the environment or from `.env`."""
    variables = {"files": "${COMPOSE_FILE:-}", "separator": f"${{COMPOSE_PATH_SEPARATOR:-{os.pathsep}}}"}
    question = {"name": "question", "services": {"question": {"image": "none", "environment": variables}}}
    command = [*compose_program(), "--file=-", f"--project-directory={folder}"]
    config, _ = _config(command, text=json.dumps(question))
    answer = config["services"]["question"]["environment"]
    return tuple(folder / name.replace("$$", "$") for name in answer["files"].split(answer["separator"]) if name)


def _default_env_files(folder: Path, project_folder: Path) -> list[Path]:
    """With `--file`, Compose would miss the `.env` whose COMPOSE_FILE points into another folder."""
    if folder.resolve() == project_folder.resolve() or os.environ.get("COMPOSE_ENV_FILES"):
        return []
    return [file for file in (project_folder / ".env", folder / ".env") if file.is_file()]


def _with_default_override(file: Path) -> tuple[Path, ...]:
    override = _first(file.parent, DEFAULT_OVERRIDES) if file.name in DEFAULT_FILES else None
    return (file, override) if override else (file,)


def _first(folder: Path, names: Sequence[str]) -> Path | None:
    return next((folder / name for name in names if (folder / name).exists()), None)


@dataclass(frozen=True)
class _Start:
    """The user's files with which Compose has created a container."""

    project: str
    files: tuple[Path, ...]
    env_files: tuple[Path, ...]


def _starts(folder: Path) -> list[_Start]:
    """How the running containers of a folder were created, newest first. Stopped ones count if none runs."""
    try:
        with closing(docker_client(LOCAL_HOST)) as client:
            listed = client.api.containers(all=True, filters={"label": [f"{LABEL}.oneoff=False"]})
    except Unreachable as error:
        log.info("the project is read without its containers: %s", error)
        return []
    found = [entry for entry in listed if _labelled_paths(entry, "working_dir") == (folder.resolve(),)]
    running = [entry for entry in found if entry["State"] == "running"]
    starts = []
    for entry in running or found:
        files = tuple(file for file in _labelled_paths(entry, "config_files") if not is_generated(file))
        starts.append(_Start(entry["Labels"][f"{LABEL}.project"], files, _labelled_paths(entry, "environment_file")))
    return list(dict.fromkeys(starts))


def _labelled_paths(container: Mapping[str, Any], label: str) -> tuple[Path, ...]:
    """The paths in one of Compose's labels that still exist."""
    names = container["Labels"].get(f"{LABEL}.project.{label}", "").split(",")
    return tuple(Path(name).resolve() for name in names if name and Path(name).exists())


def resolve(
    files: Sequence[Path],
    folder: Path | None = None,
    env_files: Sequence[Path] = (),
    variables: Mapping[str, str] | None = None,
) -> ComposeProject:
    """Without `files`, resolve what a plain `docker compose` in `folder` uses. Raises InvalidInput with Compose's reason."""
    config, warnings = _config(_command(files, env_files), folder, variables=variables)
    unset = re.findall(r'The \\?"(\w+)\\?" variable is not set', warnings)
    return ComposeProject(tuple(files), config, tuple(sorted(set(unset))), tuple(env_files))


def _command(files: Sequence[Path], env_files: Sequence[Path]) -> list[str]:
    return [*compose_program(), *(f"--env-file={file}" for file in env_files), *(f"--file={file}" for file in files)]


def _config(
    command: Sequence[str], folder: Path | None = None, text: str = "", variables: Mapping[str, str] | None = None
) -> tuple[dict[str, Any], str]:
    """The result of `docker compose config`, and its warnings. `text` is its standard input."""
    done = subprocess.run(
        [*command, "--profile=*", "config", "--format=json"],
        cwd=folder,
        env={**os.environ, **(variables or {})},
        input=text,
        capture_output=True,
        encoding="utf-8",
        errors="replace",
        check=False,
    )
    if done.returncode:
        reason = " ".join(line for line in done.stderr.splitlines() if "level=warning" not in line)
        raise InvalidInput(f"Docker Compose cannot read the project: {reason}; `docker compose config` must work first")
    return json.loads(done.stdout), done.stderr


@cache
def compose_program() -> tuple[str, ...]:
    for program in (("docker", "compose"), ("docker-compose",)):
        if shutil.which(program[0]):
            printed = subprocess.run([*program, "version", "--short"], capture_output=True, text=True, check=False).stdout
            version = re.match(r"v?(\d+)\.(\d+)\.(\d+)", printed)
            is_old = version and tuple(map(int, version.groups())) < OLDEST_COMPOSE  # some builds call themselves "dev"
            if printed and not is_old:
                return program
    oldest = ".".join(map(str, OLDEST_COMPOSE))
    raise Unreachable(f"Docker Compose {oldest} or later is needed to read a Compose file; install it, as `docker compose`")


def choose_service(project: ComposeProject, name: str | None) -> str:
    """The service called `name`, or the only one that runs Redis. Raises UsageError."""
    servers = project.redis_services
    if name and name in project.services:
        return name
    if not name and len(servers) == 1:
        return servers[0]
    known = ", ".join(servers or project.services) or "none"
    if name:
        raise UsageError(f"{project.files[0]} has no service {name}; it has {known}")
    found = "several services that run" if servers else "no service that is known to run"
    raise UsageError(f"{project.files[0]} has {found} Redis or Valkey; name one with --service: {known}")


def container_of(project: ComposeProject, service: str) -> Any:
    """The container of a service, running or not; None if it has none."""
    labels = {"project": project.config["name"], "service": service, "oneoff": "False"}
    with closing(docker_client(LOCAL_HOST)) as client:
        found = client.containers.list(all=True, filters={"label": [f"{LABEL}.{key}={value}" for key, value in labels.items()]})
    if len(found) > 1:
        raise UsageError(f"the service {service} has {len(found)} containers, and a stack can take over from only one")
    return found[0] if found else None
