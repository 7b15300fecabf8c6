"""A Compose project, as `docker compose config` resolves it."""

import json
import logging
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import Any

from topologies.compose.file_limits import require_within_limits
from topologies.compose.override_file import is_generated
from topologies.compose.starts import LABEL, Start, list_starts
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import InvalidInput, Unreachable, UsageError
from topologies.spec.host_names import LOCAL_HOST

log = logging.getLogger(__name__)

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
CONFIG_SECONDS = 60
"""For what the limits of a file do not cover: the files that it includes, which may be remote."""
SERVER_IMAGE = re.compile(r"(?:.*/)?(?:redis|valkey)(?:-stack|-stack-server|-bundle|-server|-cluster)?(?:[:@][^/]*)?")
SERVER_PROGRAM = re.compile(r"\b(?:redis|valkey)-server\b")
OTHER_PROGRAM = re.compile(r"-sentinel\b|(?:redis|valkey)-(?:cli|benchmark)\b")


class _TooSlow(InvalidInput):
    """Unlike after a refusal of Compose, another attempt would not help."""


@dataclass(frozen=True)
class ComposeProject:
    """`files` are the user's own. `config` is resolved, and has `$$` for each dollar sign. `unset` are undefined variables.

    `named_files` are those of COMPOSE_FILE, with our override if it is there. `given_name` is the `-p` of its containers.
    `needs_options`: they were started with `--file` or `--env-file`.
    """

    files: tuple[Path, ...]
    config: Mapping[str, Any]
    unset: tuple[str, ...] = ()
    env_files: tuple[Path, ...] = ()
    named_files: tuple[Path, ...] = ()
    needs_options: bool = False
    given_name: str = ""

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
        return _command((*self.files, *overrides), self.env_files, self.given_name)

    def typed_command(self, *arguments: str) -> str:
        """A Compose command for the user's shell, with the name and the variables that the containers were started with."""
        words = ["docker", "compose"]
        if self.given_name:
            words += ["-p", self.given_name]
        if self.needs_options:
            words += [f"--env-file={os.path.relpath(file)}" for file in self.env_files]
        return shlex.join([*words, *arguments])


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
        return _project_in(given[0].parent, given) or _resolve_own(given)
    folders = [Path(), *(file.parent for file in given)]
    for folder in dict.fromkeys(folders):
        named = _named_files(folder)
        if project := _project_in(folder, named, *given):
            return replace(project, named_files=named)
    if not given:
        raise UsageError(f"{Path.cwd()} has no compose.yaml; run this in the folder of your project, or set COMPOSE_FILE")
    return _resolve_own(_with_default_override(given[0]))


def _project_in(folder: Path, named: Sequence[Path], member: Path | None = None) -> ComposeProject | None:
    """The project that Compose runs in a folder, from the files `named` if there are any.

    None if there is no project, or the file `member` is not part of it.
    """

    def has_member(files: Sequence[Path]) -> bool:
        return bool(files) and (member is None or member.resolve() in [file.resolve() for file in files])

    main = _first(folder, DEFAULT_FILES)
    files = named or (_with_default_override(main) if main else ())
    known = {file.resolve() for file in (*files, folder / ".env")}

    @cache
    def without_options() -> ComposeProject:
        return _resolve_own(files, _default_env_files(folder, files[0].parent))

    def is_plain(start: Start) -> bool:
        return known.issuperset(file.resolve() for file in (*(named or start.files), *start.env_files))

    by_given_name: dict[str, ComposeProject] = {}
    for start in sorted(_starts_in(folder, *(file.parent for file in files[:1])), key=is_plain):
        if not has_member(files if is_plain(start) else named or start.files):
            continue
        if is_plain(start):
            project = without_options()
        else:
            project = replace(_resolve_own(named or start.files, start.env_files), needs_options=True)
        if project.config["name"] == start.project:
            return project
        if not files or member or files[0].resolve() in start.files:  # else it is another project in the same folder
            by_given_name.setdefault(start.project, project)
    return _with_given_name(by_given_name) or (without_options() if has_member(files) else None)


def _starts_in(*folders: Path) -> list[Start]:
    """One start for each way in which the running containers of these folders were created. Stopped ones count if none runs."""
    try:
        starts = list_starts()
    except Unreachable as error:
        log.info("the project is read without its containers: %s", error)
        return []
    found = [start for start in starts if start.folder in {folder.resolve() for folder in folders}]
    if chosen := os.environ.get("COMPOSE_PROJECT_NAME"):
        found = [start for start in found if start.project == chosen]
    running = [start for start in found if start.is_running]
    return list(dict.fromkeys(replace(start, service="") for start in running or found))


def _with_given_name(projects: Mapping[str, ComposeProject]) -> ComposeProject | None:
    """The only project that was started with `-p`, resolved under that name. Raises UsageError if there are several."""
    if not projects:
        return None
    if len(projects) > 1:
        raise UsageError(
            f"the projects {', '.join(sorted(projects))} were started from this folder; choose one with "
            "`export COMPOSE_PROJECT_NAME=NAME`"
        )
    ((name, project),) = projects.items()
    return replace(resolve(project.files, project.env_files, name), needs_options=project.needs_options)


def _resolve_own(files: Sequence[Path], env_files: Sequence[Path] = ()) -> ComposeProject:
    own = [file for file in files if not is_generated(file)]
    if not own:
        raise UsageError(f"{files[0]} is the override of this toolkit; name your own Compose file")
    return resolve(own, env_files)


def _named_files(folder: Path) -> tuple[Path, ...]:
    """The files of COMPOSE_FILE. Compose itself reads the variable, from the environment or from `.env`."""
    variables = {"files": "${COMPOSE_FILE:-}", "separator": f"${{COMPOSE_PATH_SEPARATOR:-{os.pathsep}}}"}
    question = {"name": "question", "services": {"question": {"image": "none", "environment": variables}}}
    command = [*compose_program(), "--file=-", f"--project-directory={folder}"]
    printed = _config(command, "--format=json", text=json.dumps(question))
    answer = json.loads(printed.stdout)["services"]["question"]["environment"]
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


def resolve(
    files: Sequence[Path], env_files: Sequence[Path] = (), given_name: str = "", variables: Mapping[str, str] | None = None
) -> ComposeProject:
    """Resolve the services of all profiles that can run. Raises InvalidInput with Compose's reason."""
    for file in files:
        require_within_limits(file)
    command = _command(files, env_files, given_name)
    try:
        parts = [_config([*command, "--profile=*"], "--format=json", variables=variables)]
    except _TooSlow:
        raise
    except InvalidInput:
        parts = _config_by_profile(command, variables)
    config = json.loads(parts[0].stdout)
    for part in parts[1:]:
        of_profile = json.loads(part.stdout)
        for section in ("services", "configs", "secrets"):
            config[section] = (of_profile.get(section) or {}) | (config.get(section) or {})
    unset = re.findall(r'The \\?"(\w+)\\?" variable is not set', "".join(part.stderr for part in parts))
    return ComposeProject(tuple(files), config, tuple(sorted(set(unset))), tuple(env_files), given_name=given_name)


def _config_by_profile(command: Sequence[str], variables: Mapping[str, str] | None) -> list[subprocess.CompletedProcess[str]]:
    """The active services, then those of each profile. Two profiles may exclude each other, and one may lack its env_file."""
    options = ("--format=json", "--no-consistency")  # a service may depend on one of another profile
    parts = [_config(command, *options, variables=variables)]
    for profile in _config(command, "--profiles", variables=variables).stdout.split():
        try:
            parts.append(_config([*command, f"--profile={profile}"], *options, variables=variables))
        except InvalidInput as error:
            log.info("the profile %s is left out: %s", profile, error)
    return parts


def _command(files: Sequence[Path], env_files: Sequence[Path], given_name: str) -> list[str]:
    command = [*compose_program(), *(f"--env-file={file}" for file in env_files), *(f"--file={file}" for file in files)]
    if given_name:
        command.append(f"--project-name={given_name}")
    return command


def _config(
    command: Sequence[str], *options: str, text: str = "", variables: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    """Run `docker compose config`, with `text` as its standard input."""
    try:
        done = subprocess.run(
            [*command, "config", *options],
            env={**os.environ, **(variables or {})},
            input=text,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=CONFIG_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise _TooSlow(
            f"Docker Compose has not read the project within the limit of {CONFIG_SECONDS} s; "
            "`docker compose config` must work first"
        ) from None
    if done.returncode:
        reason = " ".join(line for line in done.stderr.splitlines() if "level=warning" not in line)
        raise InvalidInput(f"Docker Compose cannot read the project: {reason}; `docker compose config` must work first")
    return done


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


def projects_sharing(project: ComposeProject, service: str) -> list[str]:
    """The other projects that have a container of this service from the same files, and would read the same override."""
    files = tuple(file.resolve() for file in project.files)
    names = {start.project for start in list_starts() if start.service == service and start.files == files}
    return sorted(names - {project.config["name"]})
