"""Reads the passwords that a spec names under `passwords`, as inputs of the resource `Credentials`.

Only `up` reads them. Every other command deploys the passwords in Pulumi's state, and needs no file or variable.
"""

import json
import os
from collections.abc import Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

import pulumi

from topologies.errors import InvalidInput
from topologies.provision.resources.running_program import running_home, running_settings
from topologies.remedies import Message, Remedy, advised
from topologies.security import rotation_phases
from topologies.spec.durations import seconds_of
from topologies.spec.fields.passwords import PasswordSource
from topologies.spec.fields.stack import Spec
from topologies.stack.deployed_spec import deployed_spec, own_changes
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.failures import NoPassphrase, NoStack
from topologies.stack.stack_config import PROJECT
from topologies.stack.state_resources import State, outputs_of, own_resources
from topologies.util.user_files import read_user_text

LONGEST = 1024
"""Characters. A server reads at most 16 KiB from a client that has not logged in."""
SHORTEST_WITHOUT_WARNING = 16

Arguments = Mapping[str, pulumi.Input[str]]
"""The passwords that a program gives its component, by user."""


class _Missing(InvalidInput):
    """The source of a password does not exist here, cannot be read, or is empty."""


def own_password_inputs(stack: str, spec: Spec, arguments: Arguments | None = None) -> dict[str, Any]:
    """The inputs `own` and `given`; see `OwnPasswords`. Raises InvalidInput for a password that is missing or unusable."""
    if not (spec.passwords or _is_rotating(stack)):
        return {}
    state = _state()
    own = {
        "users": sorted(spec.passwords),
        "grace_seconds": seconds_of(spec.rotation.grace),
        "unannounced": unannounced(state, stack),
    }
    if own_changes(stack) is not None or not spec.passwords:
        return {"own": own}
    deployed = deployed_spec(state, stack)
    given: dict[str, pulumi.Input[str]] = {}
    for user, source in spec.passwords.items():
        try:
            given[user] = _password(stack, user, source, (arguments or {}).get(user))
        except _Missing as missing:
            # An operator must be able to repair a stack from a shell that lacks the secret.
            if not deployed or deployed.passwords.get(user) != source:
                raise
            pulumi.log.warn(f"{missing.message.reason}; {user} keeps the password that it has")
    return {"own": own, "given": pulumi.Output.secret(pulumi.Output.from_input(given).apply(json.dumps))}


def _is_rotating(stack: str) -> bool:
    """Whether a generated password may be in its grace period, and so be `unannounced`."""
    rotations = rotation_phases.parse(running_settings(PROJECT).get(rotation_phases.config_key(stack)), stack)
    return any(rotation.phase == "use" for rotation in rotations.passwords.values())


def unannounced(state: State, stack: str) -> dict[str, list[str]]:
    """By user, the old generations whose grace period is in the state, although no update has brought it to the servers. Pure."""
    resources = own_resources(state, stack)
    if not (inventory := outputs_of(resources, CONVERGENCE_TYPE).get("inventory")):
        return {}
    served, logins = inventory.get("logins") or {}, outputs_of(resources, CREDENTIALS_TYPE).get("logins") or {}
    found = {user: login.get("expires", {}).keys() - served.get(user, {}).get("expires", {}) for user, login in logins.items()}
    return {user: sorted(generations) for user, generations in found.items() if generations}


def announce_grace(stack: str, logins: Mapping[str, Any] | None) -> None:
    """Say until when the old passwords are valid."""
    for user, login in (logins or {}).items():
        if ends := [datetime.fromisoformat(moment) for moment in login.get("expires", {}).values()]:
            pulumi.log.info(
                f"the old password of {user} stays valid until {max(ends):%Y-%m-%d %H:%M:%S} UTC; then the nodes of stack "
                f"{stack} revoke it, and close that user's connections"
            )


def _state() -> State:
    """Pulumi's state; empty in an inline program, which cannot read it."""
    home = running_home()
    try:
        return home.export() if home.is_callable else {}
    except NoStack, NoPassphrase:
        return {}


def _password(stack: str, user: str, source: PasswordSource, argument: pulumi.Input[str] | None) -> pulumi.Input[str]:
    subject = f"the password of {user} comes from {source}"

    def checked_output(value: object) -> str:
        try:
            return _checked(value, subject, stack)
        except InvalidInput as error:
            raise pulumi.RunError(str(error)) from None

    if not source.argument:
        return _checked(_read(source, subject, stack), subject, stack)
    if argument is None:
        raise InvalidInput(f"{subject}, which only a component in a program has; name a `file`, `env` or `config` in its place")
    return pulumi.Output.secret(argument).apply(checked_output)


def _read(source: PasswordSource, subject: str, stack: str) -> str:
    def corrected(error: str, first: str) -> Message:
        return advised(f"{subject}, which {error}", Remedy.UP(stack, first=first))

    if source.file:
        try:
            return read_user_text(Path(source.file).expanduser())
        except OSError as error:
            raise _Missing(corrected(f"cannot be read ({error.strerror})", "write the password there")) from None
    if source.env:
        if source.env not in os.environ:
            raise _Missing(corrected("is not set", "export it"))
        return os.environ[source.env]
    key = str(source.config)
    command = Remedy.PULUMI(pulumi.get_stack(), "config", "set", "--secret", key)
    if (value := pulumi.runtime.config.get_config(key)) is None:
        raise _Missing(advised(f"{subject}, which is not set", command))
    if not pulumi.runtime.config.is_config_secret(key):
        raise InvalidInput(advised(f"{subject}, which is stored unencrypted", command))
    return str(value)


def _checked(value: object, subject: str, stack: str) -> str:
    """The password without the line break at its end. Spaces are part of it."""
    again = Remedy.UP(stack, first="correct it")
    if not isinstance(value, str):
        raise InvalidInput(advised(f"{subject}, which is not text", again))
    password = value.rstrip("\r\n")
    if not password.strip():
        raise _Missing(advised(f"{subject}, which is empty", again))
    if not password.isprintable():
        raise InvalidInput(advised(f"{subject}, which has several lines or a character that cannot be printed", again))
    if len(password) > LONGEST:
        raise InvalidInput(advised(f"{subject}, which has more than {LONGEST} characters", again))
    if len(password) < SHORTEST_WITHOUT_WARNING:
        pulumi.log.warn(f"{subject}, and has fewer than {SHORTEST_WITHOUT_WARNING} characters: it may be found by trying")
    return password
