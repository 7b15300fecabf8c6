"""The passphrase of this machine, which encrypts the secrets in Pulumi's state unless the user sets another one."""

import re
from collections.abc import Mapping
from pathlib import Path

from topologies.paths import state_folder
from topologies.remedies import Message, Remedy, advised

VARIABLE, FILE_VARIABLE = "PULUMI_CONFIG_PASSPHRASE", "PULUMI_CONFIG_PASSPHRASE_FILE"
GENERATED = re.compile(rb"[0-9a-f]{64}")


def default_file() -> Path:
    return state_folder() / "passphrase"


def is_generated(passphrase: bytes) -> bool:
    """Whether it is the one in the default file, and has the 256 random bits that the toolkit writes there."""
    try:
        return GENERATED.fullmatch(passphrase) is not None and default_file().read_bytes().strip() == passphrase
    except OSError:
        return False


def is_set(environment: Mapping[str, str]) -> bool:
    """Whether the environment names a passphrase. An empty passphrase counts."""
    return VARIABLE in environment or bool(environment.get(FILE_VARIABLE))


def describe_wrong(stack: str, environment: Mapping[str, str]) -> Message:
    """Which passphrase Pulumi has used, and how to give it the right one. The variable wins over the file."""
    file = environment.get(FILE_VARIABLE)
    used = VARIABLE if VARIABLE in environment or not file else f"{FILE_VARIABLE}={file}"
    remedy = f"set {VARIABLE} or {FILE_VARIABLE} to the right one"
    if VARIABLE in environment and (file or default_file().exists()):
        remedy = f"run `unset {VARIABLE}` to use the one in {file or default_file()}, or set it to the right one"
    elif file and Path(file) != default_file() and default_file().exists():
        remedy = f"run `unset {FILE_VARIABLE}` to use the one in {default_file()}, or {remedy}"
    return advised(
        f"stack {stack} was made with another passphrase than that of {used}; {remedy}",
        Remedy.PULUMI(
            None,
            "stack",
            "rm",
            "--force",
            stack,
            when="only if it is lost",
            then="bring the stack up again: the data stays, the passwords change",
        ),
    )


def describe_missing(stack: str) -> str:
    message = f"Pulumi needs the passphrase of stack {stack}: set {VARIABLE}, or {FILE_VARIABLE} to its file"
    if default_file().exists():
        return message
    return (
        f"{message}. The default file {default_file()} is missing; if your stacks were made with it, put it back. If it is "
        "lost, write a new passphrase into it, and run this command again for the next step"
    )
