"""Turns the configuration of a user's server into a short spec, and says what it leaves out. Pure."""

from dataclasses import dataclass
from datetime import date
from typing import Any

import yaml

from topologies.compose.former_server import FormerServer
from topologies.spec.app_commands import exposure_notes
from topologies.spec.engine_versions import OLDEST_VERSIONS, release, tested_versions, version_key
from topologies.spec.fields.stack import RdbSpec
from topologies.spec.load import parse_spec
from topologies.spec.server_parameters import OWNED, SERVER_SIZE, parameter_defaults, parameter_table
from topologies.util.byte_sizes import MIB, parse_bytes, write_bytes

WITHOUT_A_LIMIT = 1024 * MIB
DAILY = "0 3 * * *"
READ_BY_NAME = frozenset({"maxmemory", "maxmemory-policy", "appendonly", "appendfsync", "save", "requirepass", "cluster-enabled"})
OF_THE_MACHINE = ("unixsocket", "syslog", "oom-score", "server-cpulist", "bio-cpulist", "bgsave-cpulist", "aof-rewrite-cpulist")
REASONS = {
    "port": "nodes listen on 6379, and the override of a Compose project keeps the former port",
    "replicaof": "this server is a replica, so take the settings and the data from its primary",
    "slaveof": "this server is a replica, so take the settings and the data from its primary",
    "user": "declare your users in `users`, and their passwords in `passwords`",
    "aclfile": "declare your users in `users`, and their passwords in `passwords`",
    "rename-command": "commands keep their names; `app` cannot administer the server, and `users` can have fewer rights",
}
STOCK = {"replica-priority": "100", "replica-read-only": "yes", "repl-diskless-sync": "yes", "locale-collate": ""}
"""Defaults that the recorded lists lack, because nodes set these parameters."""


@dataclass(frozen=True)
class ImportedSpec:
    """`left_out` has the reason for each setting that the spec does not carry."""

    text: str
    notes: tuple[str, ...]
    left_out: dict[str, str]


def import_spec(server: FormerServer, shape: str, password_file: str) -> ImportedSpec:
    """`shape` is the beginning of the spec, with its topology. `password_file` is where the password goes, if there is one."""
    draft = _Draft(server, shape)
    draft.add_engine()
    draft.add_login(password_file)
    draft.add_commands()
    draft.add_memory()
    draft.add_persistence()
    draft.add_parameters()
    for section, fields in server.fields.items():
        for name, value in fields.items():
            draft.carry(name, section, name, value)
    return ImportedSpec(draft.text(draft.fields), tuple(draft.notes), draft.left_out)


class _Draft:
    def __init__(self, server: FormerServer, shape: str) -> None:
        self._server = server
        self._shape = shape
        self.fields: dict[str, Any] = {}
        self.notes = [f"{what} could not be read, so compare its settings with the spec yourself" for what in server.unread]
        self.left_out = dict(server.left_out)

    def text(self, fields: dict[str, Any]) -> str:
        return f"{self._shape}\n{yaml.safe_dump(fields, sort_keys=False, allow_unicode=True)}"

    def carry(self, setting: str, section: str, name: str, value: object) -> None:
        """Add a field if the spec stays valid with it. Otherwise note why the server's `setting` is left out."""
        fields = {**self.fields, section: {**self.fields.get(section, {}), name: value}}
        if problems := parse_spec(self.text(fields)).findings.problems:
            self.left_out[setting] = str(problems[0])
        else:
            self.fields = fields

    def add_engine(self) -> None:
        name, version = self._server.engine, self._server.version
        if version and version_key(version) < version_key(OLDEST_VERSIONS[name]):
            tested = tested_versions(name)
            nearest = next((found for found in reversed(tested) if not release(name, found).has_ended(date.today())), tested[0])
            self.notes.append(
                f"{name} {version_key(version)[0]} is not supported, so the stack gets {nearest}, the nearest version with "
                "security fixes; `migrate back` cannot return to the old one"
            )
            version = nearest
        if image := self._server.floating_image:
            self.notes.append(
                f"the image {image} may have a newer version than {version or tested_versions(name)[0]}, which the stack gets; "
                "write the server's version into engine.version"
            )
        if name != "redis":
            self.carry("image", "engine", "name", name)
        if version:
            self.carry("image", "engine", "version", version)

    def add_login(self, password_file: str) -> None:
        if self._server.is_open:
            self.fields["passwordless_login"] = True
            self.notes.append("the server asks for no password, so every user of this machine can also use the stack without one")
            return
        self.fields["password_only_login"] = True
        if self._server.password:
            self.fields["passwords"] = {"app": {"file": password_file}}
        else:
            self.notes.append(
                "how clients log in is not known, so the stack gets a new password. To keep theirs, add `passwords: {app: {file: "
                "PATH}}`; if they have none, write passwordless_login in place of password_only_login"
            )

    def add_commands(self) -> None:
        if commands := list(self._server.app_commands):
            self.fields["app_commands"] = commands
            self.notes.append(f"the server has served {', '.join(commands)}; remove from app_commands what only people send")
            self.notes += exposure_notes(commands)

    def add_memory(self) -> None:
        server = self._server
        size = _normal(server.value("maxmemory", "0"))
        if size == "0":
            size = str(server.memory_limit or WITHOUT_A_LIMIT)
            self.notes.append(f"the server has no maxmemory, and the stack gets {write_bytes(int(size))}; raise it for more data")
        if server.memory_limit:
            self.left_out["mem_limit"] = "a container gets more than its maxmemory, as `plan` shows"
        self.carry("maxmemory", "memory", "maxmemory", write_bytes(int(size)) if size.isdecimal() else size)
        if (eviction := server.value("maxmemory-policy", "noeviction").lower()) != "noeviction":
            self.carry("maxmemory-policy", "memory", "eviction", eviction)

    def add_persistence(self) -> None:
        has_log, points = self._server.value("appendonly").lower() == "yes", self._save_points()
        if points == [] and not has_log:
            self.carry("save", "persistence", "policy", "none")
            return
        if points:
            self.carry("save", "persistence", "policy", "both" if has_log else "rdb")
            if tuple(map(tuple, points)) != RdbSpec().save:
                self.carry("save", "persistence", "rdb", {"save": points})
        elif not has_log:
            self.notes.append("the server only takes snapshots; the stack keeps an append-only file, which loses less in a crash")
        if has_log and (fsync := self._server.value("appendfsync", "everysec").lower()) != "everysec":
            self.carry("appendfsync", "persistence", "aof", {"fsync": fsync})
        self.fields["backup"] = {"schedule": DAILY}

    def _save_points(self) -> list[list[int]] | None:
        """None if the server has its default ones."""
        points: list[list[int]] | None = None
        for name, words in self._server.directives:
            if name != "save":
                continue
            numbers = " ".join(words).split()
            if len(numbers) % 2 or not all(map(str.isdecimal, numbers)):
                self.left_out["save"] = "it must be pairs of seconds and changes"
                return None
            pairs = [[int(seconds), int(changes)] for seconds, changes in zip(numbers[::2], numbers[1::2], strict=True)]
            points = [*(points or ()), *pairs] if pairs else []
        return points

    def add_parameters(self) -> None:
        engine = self._server.engine
        version = self.fields.get("engine", {}).get("version")
        version = version if version in tested_versions(engine) else tested_versions(engine)[0]
        known = parameter_table(engine, version)
        defaults = STOCK | parameter_defaults(engine, version)
        values = {(known.aliases.get(name, name) if known else name): " ".join(words) for name, words in self._server.directives}
        for name, value in values.items():
            if name in READ_BY_NAME or (name in defaults and _normal(value) == _normal(defaults[name])):
                continue
            if reason := _why_left_out(name):
                self.left_out[name] = reason
            else:
                parameter = known.find(name) if known else None
                is_word = parameter is not None and parameter.kind in ("flag", "choice")
                text = value.lower() if is_word else value
                self.carry(name, "parameters", name, int(text) if text.isdecimal() else text)


def _why_left_out(name: str) -> str:
    if name in REASONS:
        return REASONS[name]
    if name in OWNED:
        return f"it {OWNED[name][0]}"
    if name.startswith(OF_THE_MACHINE):
        return "it refers to the former machine or container; a stack has no unix socket"
    if name.startswith("tls-") or "pass" in name:
        return "the toolkit sets up TLS and passwords; see the fields `tls` and `passwords`"
    return ""


def _normal(value: str) -> str:
    """A value as CONFIG GET shows it, with sizes in bytes."""
    return str(parse_bytes(value)) if SERVER_SIZE.fullmatch(value) else value.lower()
