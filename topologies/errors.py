"""One shallow tree of exceptions; each carries the exit code that scripts end with.

The codes: 0 as declared; 10 objective missed or check failed; 20 unknown (could not tell); 30 the tool itself broke;
64 bad usage; 65 invalid spec or data; 69 engine, stack or repository not reachable; 75 busy, try later; 130 interrupted.
"""

from enum import IntEnum

from topologies.remedies import Advice, Message, Part, advised, joined


class ExitCode(IntEnum):
    """Exit codes shared by every script."""

    OK = 0
    MISSED = 10
    UNKNOWN = 20
    BROKEN = 30
    USAGE = 64
    INVALID = 65
    UNREACHABLE = 69
    BUSY = 75
    INTERRUPTED = 130


class ToolkitError(Exception):
    """An error whose message is meant for the user: what was given, why it cannot work, what to do."""

    exit_code: ExitCode = ExitCode.BROKEN

    def __init__(self, *parts: Part) -> None:
        """The message is made of texts, other errors, and advice such as `Remedy.UP(stack)`."""
        self.message = advised(*parts)
        super().__init__(self.message.text)

    @property
    def advice(self) -> tuple[Advice, ...]:
        return self.message.advice

    @property
    def final_message(self) -> Message:
        """What a command says if it ends with this error."""
        return self.message

    @property
    def explanation(self) -> str:
        """The text of `final_message`."""
        return self.final_message.text

    def add(self, *parts: Part) -> None:
        """Append to the message."""
        self.message = advised(self.message, *parts)
        self.args = (self.message.text,)


class CheckFailed(ToolkitError):
    """Something was measured and is not as declared."""

    exit_code = ExitCode.MISSED


class Undetermined(ToolkitError):
    """The answer could not be found out, which is not success."""

    exit_code = ExitCode.UNKNOWN


class UsageError(ToolkitError):
    """The command line cannot be understood or does not fit the stack."""

    exit_code = ExitCode.USAGE


class HoldsData(UsageError):
    """The target has keys that nobody gave up."""


class InvalidInput(ToolkitError):
    """A spec, an inventory or other data is not valid; `problems` lists every one of them."""

    exit_code = ExitCode.INVALID

    def __init__(self, message: str | Message, problems: tuple[str | Message, ...] = ()) -> None:
        super().__init__(joined("\n  - ", (message, *problems)))
        self.problems = tuple(map(str, problems))


class Unreachable(ToolkitError):
    """The Docker engine, the stack, a node or a repository does not answer."""

    exit_code = ExitCode.UNREACHABLE


class Busy(ToolkitError):
    """Somebody else holds the lock; trying later can work."""

    exit_code = ExitCode.BUSY


class NotOurs(ToolkitError):
    """A server, container or network answers that does not belong to this stack; nothing was written to it."""

    exit_code = ExitCode.UNREACHABLE
