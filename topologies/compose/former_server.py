"""How the user's server is configured, from its redis.conf and its arguments."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from topologies.errors import InvalidInput
from topologies.spec.engine_versions import EngineName
from topologies.spec.ports_and_subnets import DATA_PORT
from topologies.util.byte_sizes import format_bytes
from topologies.util.user_files import LARGEST_CONFIGURATION, read_user_text

ReadFile = Callable[[str], str | None]
"""Returns the text of a file by the path that the server uses; None if it is not available."""
WORD = re.compile(r"""\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\'|[^'])*)'|([^\s"']+))(?=\s|$)""", re.ASCII)
ESCAPES = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"a": b"\a"}
MOST_FILES = 100
"""Of one configuration. A file counts each time that it is included."""


@dataclass
class FormerServer:
    """`directives` are in the order in which the server reads them. `fields` are those of a spec that its container implies.

    `unread` says which parts of its configuration are unknown, and `left_out` why a setting of its container is not carried.
    `floating_image` is its image if only the tag suggests the version.

    The rest is known only from a server that runs. `verified_password` is what it has accepted, or empty. `is_open`: it serves
    all clients without a password. `app_commands` are the administrative commands that it has served.
    """

    engine: EngineName = "redis"
    version: str = ""
    directives: list[tuple[str, list[str]]] = field(default_factory=list, repr=False)
    memory_limit: int = 0
    fields: dict[str, Any] = field(default_factory=dict)
    unread: list[str] = field(default_factory=list)
    left_out: dict[str, str] = field(default_factory=dict)
    floating_image: str = ""
    verified_password: str | None = field(default=None, repr=False)
    is_open: bool = False
    app_commands: Sequence[str] = ()
    _files: int = field(default=0, init=False, repr=False, compare=False)
    _characters: int = field(default=0, init=False, repr=False, compare=False)

    def value(self, name: str, default: str = "") -> str:
        """The value that counts, which is the last one."""
        return next((" ".join(words) for found, words in reversed(self.directives) if found == name), default)

    @property
    def port(self) -> int:
        port = self.value("port")
        return int(port) if port.isdecimal() and int(port) else DATA_PORT

    @property
    def password(self) -> str | None:
        """Empty if its configuration names none, and None if that is not known."""
        if self.verified_password is not None:
            return self.verified_password or None
        if self.value("aclfile") or any(name == "user" and words[:1] == ["default"] for name, words in self.directives):
            return None
        return self.value("requirepass") or (None if self.unread else "")

    def read_conf(self, path: str, read: ReadFile) -> None:
        """Read a file and those that it includes. Raises InvalidInput."""
        text = read(path)
        if text is None:
            self.unread.append(f"the file {path}")
            return
        self._files += 1
        self._characters += len(text)
        if self._files > MOST_FILES or self._characters > LARGEST_CONFIGURATION:
            raise InvalidInput(
                f"with {path}, the configuration passes the limit of {MOST_FILES} files or "
                f"{format_bytes(LARGEST_CONFIGURATION)}; does a file include itself?"
            )
        for name, *words in _lines(text, path):
            self.add(name, words, read)

    def read_arguments(self, arguments: Sequence[str], read: ReadFile) -> None:
        """Read the command line after the program: a file, then options such as `--save 60 1` or `"--save 60 1"`."""
        options: list[list[str]] = []
        for argument in arguments:
            is_value = options[-1:] == [["requirepass"]]
            if argument.startswith("--") and argument[2:].strip() and not is_value:
                options += _lines(argument[2:], "the command")
            elif options:
                options[-1].append(argument)
            else:
                self.read_conf(argument, read)
        if any(option[0] == "save" for option in options):  # they replace those of the file
            self.add("save", [""], read)
        for name, *words in options:
            self.add(name, words, read)

    def add(self, name: str, words: list[str], read: ReadFile) -> None:
        if name.lower() == "include":
            self.read_conf(" ".join(words), read)
        else:
            self.directives.append((name.lower(), words))


def server_of_conf(file: Path) -> FormerServer:
    server = FormerServer("valkey" if "valkey" in file.name else "redis")
    server.read_conf(file.name, lambda path: read_if_present(file.parent / path))
    return server


def read_if_present(file: Path) -> str | None:
    try:
        return read_user_text(file, LARGEST_CONFIGURATION, errors="replace")
    except OSError:
        return None


def _lines(text: str, source: str) -> Iterator[list[str]]:
    """The words of each line, split as the server does. No error shows a line, because it may hold a password."""
    for number, line in enumerate(text.split("\n"), start=1):
        code = line.strip()
        if not code or code.startswith("#"):
            continue
        words = []
        position = 0
        while word := WORD.match(code, position):
            words.append(_unquoted(word))
            position = word.end()
        if position < len(code) or not re.fullmatch(r"[\w.-]+", words[0], re.ASCII):
            raise InvalidInput(f"line {number} of {source} is no setting of a server; check its name and its quotes")
        yield words


def _unquoted(word: re.Match[str]) -> str:
    def unescape(found: re.Match[bytes]) -> bytes:
        return bytes([int(found[1], 16)]) if found[1] else ESCAPES.get(found[2], found[2])

    if word[1] is not None:
        return re.sub(rb"\\(?:x([0-9a-fA-F]{2})|(.))", unescape, word[1].encode()).decode(errors="replace")
    return word[3] if word[2] is None else word[2].replace("\\'", "'")
