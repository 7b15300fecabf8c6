"""Advice as a value: a command, what it gives up, and what a person must do first. Pure.

Messages, `status` and `--json` are rendered from it, so people and programs get the same advice, and no code reads a message.
"""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from enum import Enum, unique
from typing import Any

PROGRAM = "redis-topologies"
LOCAL_ENGINE = "local"
"""Stands for the address of the Docker engine that the environment uses."""
WITHOUT_STACK = frozenset({"", "docker", "pulumi", "init", "ls", "doctor"})
"""The commands that take no --stack of the toolkit."""


class Blank(str):
    """An argument that the user has to fill in, such as FILE."""


@unique
class Remedy(Enum):
    """The kinds of advice: a command with its fixed options, and what it gives up. Call one to get an `Advice`.

    A test must follow each kind from a state that prints it; see tests/unit/test_followed_advice.py.
    """

    BY_HAND = ""

    UP = "up"
    UP_WITH_LOSS = "up --accept-loss", "that data"
    ALLOW_LOSS = "up --set change.accept_loss=true", "that data"
    DOWN = "down"
    DELETE_DATA = "down --data delete", "the data"
    INIT = "init"
    RECOVER = "recover"
    ROTATE = "rotate"
    HEAL_DRILL = "drill heal"
    ROLLING_RESTART = "drill run rolling-restart"
    END_SILENCE = "alerts silence off"
    PULUMI = "pulumi"
    CLI = "cli"

    SWITCHOVER = "switchover"
    TAKEOVER = "switchover --accept-loss", "the writes that the replica lacks"
    REPAIR = "repair"
    REPAIR_WITH_LOSS = "repair --accept-loss", "the writes that only the missing nodes have"
    PROMOTE = "promote"
    PROMOTE_WITH_LOSS = "promote --accept-loss", "the writes that only the other site has"
    MERGE_KEPT = "kept merge"
    DISCARD_KEPT = "kept discard --accept-loss", "the kept files"

    RESHARD = "reshard"
    RESUME_RESHARD = "reshard resume"
    ABORT_RESHARD = "reshard abort"

    RESTORE = "restore"
    REBUILD = "restore --rebuild"
    RESTORE_WITH_LOSS = "restore --accept-loss", "the data that the stack holds"
    ABANDON_RESTORE = "restore --abandon", "the restore"
    CREATE_BACKUP = "backup create"
    VERIFY_BACKUP = "backup verify"
    EXPORT_BACKUP = "backup export"
    EXPORT_KEY = "backup export-key"
    REHEARSE_BACKUP = "backup rehearse"
    ACCEPT_BACKUP = "backup accept"
    PRUNE_BACKUPS = "backup prune"
    STORE_SECRET = "backup secret"  # noqa: S105 - the name of a command

    JOIN_HOSTS = "hosts join"
    SPREAD = "hosts spread"
    DRAIN_HOST = "hosts drain"
    FORGET_HOST = "hosts forget"
    FORGET_HOST_WITH_LOSS = "hosts forget --accept-loss", "the data that only this host has"
    RESUME_HOST = "hosts resume"

    MIGRATE = "migrate run"
    CUT_OVER = "migrate cut-over"
    CONFIRM_MIGRATION = "migrate confirm"
    MIGRATE_BACK = "migrate back"
    MIGRATE_BACK_WITH_LOSS = "migrate back --accept-loss", "what only the source holds"
    ABANDON_MIGRATION = "migrate abandon"

    COMPOSE = "compose"
    UNDO_COMPOSE = "compose --undo"

    DOCKER = "docker"
    DELETE_VOLUMES = "docker volume rm", "the data of these volumes"

    # These change nothing.
    STATUS = "status"
    CONNECTION = "connection"
    LOGS = "logs"
    LIST_STACKS = "ls"
    LIST_KEPT = "kept list"
    DOCTOR = "doctor"
    PLAN_REPAIR = "repair --dry-run"
    CHECK_HOSTS = "hosts check"
    CHECK_BACKUPS = "backup check"
    TEST_ALERTS = "alerts test"
    DOCKER_LOGS = "docker logs"

    def __init__(self, words: str, gives_up: str = "") -> None:
        self.words, self.gives_up = tuple(words.split()), gives_up

    def __call__(
        self,
        stack: object = None,
        *arguments: str,
        when: str = "",
        first: str = "",
        gives_up: str = "",
        then: str = "",
    ) -> "Advice":
        """Advise this command for `stack`, which is a stack or its name; for `docker`, it is the address of an engine."""
        return Advice(self, None if stack is None else str(stack), arguments, when, first, gives_up or self.gives_up, then)


@dataclass(frozen=True)
class Advice:
    """One thing to do. The texts are parts of a sentence.

    `when` is a condition or a purpose: "if the host is lost for good". `first` is what a person must do before the command can
    work: "make room on the disk". `gives_up` names the data that is lost. `then` is what to do afterwards.
    """

    remedy: Remedy
    target: str | None = None
    arguments: tuple[str, ...] = ()
    when: str = ""
    first: str = ""
    gives_up: str = ""
    then: str = ""

    @property
    def is_runnable(self) -> bool:
        return bool(self.remedy.words) and not any(isinstance(word, Blank) for word in self.arguments)

    def for_stack(self, stack: str | None) -> "Advice":
        """The same advice for `stack`, if it needs a stack and names none."""
        verb = self.remedy.words[0] if self.remedy.words else ""
        has_own_place = verb in ("up", "down") and self.arguments  # a spec file, or a project
        return self if self.target or verb in WITHOUT_STACK or has_own_place else replace(self, target=stack)

    def command(self, options: Sequence[str] = ()) -> str:
        """The line for a shell. `options` say where the stack is, such as `--project DIR`."""
        if not (words := self.remedy.words):
            return ""
        if words[0] == "docker":
            engine = ("-H", self.target) if self.target and self.target != LOCAL_ENGINE else ()
            return shlex.join(("docker", *engine, *words[1:], *self.arguments))
        stack = ("--stack", self.target) if self.target else ()
        if self.remedy is Remedy.PULUMI:  # its stack is Pulumi's
            return shlex.join((PROGRAM, *words, *self.arguments, *stack))
        (names, fixed), (operands, flags) = _split_at_option(words), _split_at_option(self.arguments)
        return shlex.join((PROGRAM, *names, *operands, *stack, *(options if stack else ()), *fixed, *flags))

    def line(self, options: Sequence[str] = ()) -> str:
        """The advice on a line of its own, with the bare command, so that it can be copied."""
        command = self.command(options)
        return self._around(f"give up {self.gives_up}: {command}" if self.gives_up else command)

    def __str__(self) -> str:
        """The advice as the end of a message."""
        verb = f"give up {self.gives_up} with" if self.gives_up else "run"
        return self._around(f"{verb} `{self.command()}`" if self.remedy.words else "")

    def _around(self, action: str) -> str:
        steps = ", then ".join(filter(None, (self.first, action, self.then)))
        return f"{self.when}, {steps}" if self.when else steps

    def stored(self) -> dict[str, Any]:
        """The advice as JSON for another process of the toolkit, which reads it with `restored`."""
        blanks = [word for word in self.arguments if isinstance(word, Blank)]
        return asdict(self) | {"remedy": self.remedy.name, "blanks": blanks}

    @classmethod
    def restored(cls, stored: Mapping[str, Any]) -> "Advice":
        fields = dict(stored)
        blanks = fields.pop("blanks")
        arguments = tuple(Blank(word) if word in blanks else word for word in fields["arguments"])
        return cls(**{**fields, "remedy": Remedy[fields["remedy"]], "arguments": arguments})


def by_hand(what: str, when: str = "") -> Advice:
    """Advice for which there is no command."""
    return Remedy.BY_HAND(first=what, when=when)


def guide(page: str) -> str:
    """How a message names a page of the manual."""
    return f"`{PROGRAM} manual {page}`"


def _split_at_option(words: Sequence[str]) -> tuple[Sequence[str], Sequence[str]]:
    first = next((index for index, word in enumerate(words) if word.startswith("--")), len(words))
    return words[:first], words[first:]


def in_order(advice: Iterable[Advice]) -> tuple[Advice, ...]:
    """Each command once, and those that give up data last."""
    distinct: dict[str, Advice] = {}
    for step in advice:
        distinct.setdefault(step.command() or step.first, step)
    return tuple(sorted(distinct.values(), key=lambda step: bool(step.gives_up)))


def as_json(advice: Iterable[Advice], options: Sequence[str] = ()) -> list[dict[str, Any]]:
    """The list `advice` of `--json`: the commands that can be run as they are."""
    return [
        {
            "command": step.command(options),
            "gives_up_data": bool(step.gives_up),
            "gives_up": step.gives_up or None,
            "when": step.when or None,
            "first": step.first or None,
        }
        for step in in_order(advice)
        if step.is_runnable
    ]


@dataclass(frozen=True)
class Message:
    """A text with the advice that it shows. `reason` is the text before the first advice.

    Build longer ones with `advised`. mypy rejects a message in an f-string, which would drop the advice.
    """

    text: str
    advice: tuple[Advice, ...]
    reason: str

    def __str__(self) -> str:
        return self.text

    def __bool__(self) -> bool:
        return bool(self.text)

    @classmethod
    def showing(cls, text: str, advice: Iterable[Advice]) -> "Message":
        """A message from a text that shows `advice` already."""
        return cls(text, tuple(advice), reason=text)

    def located(self, stack: str | None, options: Sequence[str]) -> "Message":
        """The same message with commands that find the stack of the running one. Deep code knows neither name nor place."""
        text = self.text
        advice = tuple(step.for_stack(stack) for step in self.advice)
        for before, after in zip(self.advice, advice, strict=True):
            text = text.replace(f"`{before.command()}`", f"`{after.command(options)}`")
        return Message(text, advice, self.reason)


Part = str | Message | Advice | BaseException


def as_message(part: Part) -> Message:
    if isinstance(part, Advice):
        return Message(str(part), (part,), reason="")
    message = getattr(part, "message", part)  # of a ToolkitError
    if isinstance(message, Message):
        return message
    return Message.showing(str(part), ())


def advised(*parts: Part) -> Message:
    """Join texts, errors and advice into one message. The first advice continues the sentence, and others begin a new one."""
    text = ""
    reason = ""
    advice: list[Advice] = []
    previous = None
    for part in parts:
        message = as_message(part)
        if isinstance(part, Advice) and isinstance(previous, Advice):
            text += f". {message.text[0].upper()}{message.text[1:]}"
        elif isinstance(part, Advice) and text[-1:].strip():
            text += f"; {message.text}"
        else:
            text += message.text
        if not advice:
            reason += message.reason
        advice += message.advice
        previous = part
    return Message(text, tuple(advice), reason)


def joined(separator: str, parts: Iterable[Part]) -> Message:
    """`separator.join` for messages and errors."""
    pieces: list[Part] = []
    for part in parts:
        if pieces:
            pieces.append(separator)
        pieces.append(as_message(part))
    return advised(*pieces)
