"""Turns the output of a failed Pulumi command into an error with a remedy."""

from collections.abc import Mapping

from topologies.errors import Busy, ToolkitError, Unreachable
from topologies.stack.pulumi_cli import passphrase
from topologies.stack.pulumi_cli.backend import WITHOUT_METADATA


class NoStack(Unreachable):
    """The backend has no stack of that name."""


class NoPassphrase(Unreachable):
    """The state has secrets, and no passphrase is set."""


def error_of(text: str, stack: str, backend: str, environment: Mapping[str, str]) -> ToolkitError:
    """Build the error for a Pulumi command that failed at startup. `backend` is a URL without a login."""
    text = " ".join(text.split())
    if "incorrect passphrase" in text:
        return Unreachable(passphrase.describe_wrong(stack, environment))
    if "passphrase must be set" in text:
        return NoPassphrase(passphrase.describe_missing(stack))
    if f"unable to read {passphrase.FILE_VARIABLE}" in text:
        file = environment.get(passphrase.FILE_VARIABLE)
        return Unreachable(f"the passphrase file {file} cannot be read; put it back, or correct {passphrase.FILE_VARIABLE}")
    if "no stack named" in text:
        return NoStack(f"there is no Pulumi stack {stack} in {backend}; `pulumi stack ls` lists those of your program")
    if is_locked(text):
        return Busy(f"another Pulumi process changes stack {stack}; wait until it has ended, then try again")
    return _backend_error(text, stack, backend)


def is_locked(text: str) -> bool:
    return "currently locked" in text or "Another update is currently in progress" in text


def _backend_error(text: str, stack: str, backend: str) -> ToolkitError:
    if "failed to load checkpoint: EOF" in text:
        return Busy(
            f"the state of stack {stack} is being written, or Pulumi was killed while it wrote it. Try again; if that does not "
            f"help, delete the empty files *.attrs in the backend's folder. To prevent it, end the backend's URL with "
            f"{WITHOUT_METADATA}"
        )
    if "PULUMI_ACCESS_TOKEN must be set" in text:
        return Unreachable(
            f"Pulumi looks for stack {stack} in {backend}, and has no login there; set PULUMI_BACKEND_URL to the backend that "
            "has the stack, or run `pulumi login`"
        )
    if "could not open bucket" in text or "connection refused" in text or "no such host" in text:
        return Unreachable(f"the Pulumi backend {backend} does not answer: {text}")
    return ToolkitError(f"Pulumi failed on stack {stack}: {text or 'it gave no reason'}")
