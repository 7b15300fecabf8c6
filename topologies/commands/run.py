"""Runs a command, such as a test suite in any language, against a sandbox."""

import os
import shutil
import subprocess
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

import typer

from topologies.commands._numbers import seconds_option
from topologies.commands._output import make_console
from topologies.drills.script.fault_methods import FAULT_NAMES
from topologies.errors import ExitCode, InvalidInput, Undetermined, UsageError
lazy from topologies.commands._spec_file import overrides_of
lazy from topologies.docker.engine.docker_client import docker_client
lazy from topologies.docker.images.provide import provide_image
lazy from topologies.drills.first_use import FirstUse
lazy from topologies.plan.nodes import CLIENT_IMAGE
lazy from topologies.spec.host_names import LOCAL_HOST
lazy from topologies.spec.overrides import apply_overrides
lazy from topologies.spec.yaml_reader import YamlDocument
lazy from topologies.testing.running import Sandbox
lazy from topologies.testing.specs import TOPOLOGIES
lazy from topologies.testing.start import remove_abandoned_sandboxes, sandbox
lazy from topologies.throwaway.empty import empty_sandbox
lazy from topologies.throwaway.isolation import without_connection

WITHOUT_TARGET = ("switchover", "reshard")
NETWORK_FAULTS = ("isolate", "slow-link")
"""Faults that take effect only once a helper container has started."""
FAULT_WORDS = f"{', '.join(FAULT_NAMES)}; a target may follow, as in crash-primary or crash-replica"
EMPTY = "empty"
WARM_UP_SECONDS = 0.5
HOLD_SECONDS = 3.0
STOP_SECONDS = 10.0
CANNOT_EXECUTE, NOT_FOUND, BY_SIGNAL = 126, 127, 128
"""The conventional exit codes of shells."""


@dataclass(frozen=True)
class _Fault:
    word: str
    """What the user typed."""
    name: str
    target: str | None


def main(
    spec: Annotated[
        str, typer.Argument(metavar="SPEC", help="A spec file, or standalone, replication, sentinel, cluster or empty.")
    ],
    command: Annotated[list[str], typer.Argument(metavar="-- COMMAND", help="What to run.")],
    fault: Annotated[str | None, typer.Option(metavar="NAME", help=f"While the command runs: {FAULT_WORDS}.")] = None,
    after: Annotated[
        float | None,
        seconds_option(help_text="When the fault comes; default: once the command uses Redis."),
    ] = None,
    settings: Annotated[
        list[str] | None, typer.Option("--set", metavar="PATH=VALUE", help="Override one field of the spec. Repeatable.")
    ] = None,
) -> int:
    """Start a sandbox, run a command with REDIS_URL and related variables, and remove the sandbox.

    The exit code is that of the command, or 20 if it succeeded but the fault did not reach it.
    The sandbox `empty` has a temporary Pulumi backend in place of a stack, and removes the stacks that the command deploys there.
    """
    chosen = None if fault is None else _read_fault(fault)
    if after is not None and fault is None:
        raise UsageError("--after says when the fault comes; add for example --fault crash-primary")
    if spec == EMPTY and (fault or settings):
        raise UsageError("an empty sandbox has no stack for --fault or --set; name a spec file or a topology")
    if spec not in (*TOPOLOGIES, EMPTY) and not Path(spec).suffix and not Path(spec).exists():
        raise UsageError(f"{spec!r} is no spec; begin with a spec file or a topology, as in `run cluster -- npm test`")
    if shutil.which(command[0]) is None:
        if os.sep in command[0] and Path(command[0]).exists():
            _say(f"{command[0]} is not executable; add the right with chmod +x, or name its interpreter first")
            return CANNOT_EXECUTE
        _say(f"there is no program {command[0]!r}; for a shell line, write -- sh -c '…'")
        return NOT_FOUND
    if spec == EMPTY:
        return _run_in_empty_sandbox(command)
    with sandbox(spec, **_fields(settings or [])) as stack:
        if chosen:
            _prepare(chosen, stack)
        _say(f"{stack.name} is ready: {stack.topology}")
        first_use = FirstUse(stack.access) if fault and after is None else None
        process = _start(command, without_connection(os.environ) | stack.env)
        if process is None:
            return CANNOT_EXECUTE
        try:
            has_connected = first_use is None or first_use.wait(lambda: process.poll() is None)
            is_tested = chosen is None or _break(stack, chosen, WARM_UP_SECONDS if after is None else after, process)
            code = process.wait()
        finally:
            _stop(process)
    if code == ExitCode.OK and not is_tested:
        raise Undetermined(f"the command ended before {fault} took effect, so it proves nothing; let it run longer")
    if code == ExitCode.OK and not has_connected:
        raise Undetermined(f"the command was not seen to use Redis before {fault}, so it proves nothing; add --after SECONDS")
    return _as_in_a_shell(code)


def _run_in_empty_sandbox(command: list[str]) -> int:
    remove_abandoned_sandboxes()
    with empty_sandbox() as variables:
        process = _start(command, without_connection(os.environ) | variables)
        if process is None:
            return CANNOT_EXECUTE
        try:
            return _as_in_a_shell(process.wait())
        finally:
            _stop(process)


def _start(command: list[str], environment: dict[str, str]) -> subprocess.Popen[bytes] | None:
    try:
        return subprocess.Popen(command, env=environment)
    except OSError as error:
        _say(f"{command[0]} cannot be run: {error.strerror}")
        return None


def _as_in_a_shell(code: int) -> int:
    return code if code >= 0 else BY_SIGNAL - code


def _fields(settings: list[str]) -> dict[str, Any]:
    document = YamlDocument({})
    apply_overrides(document, overrides_of(settings))
    if document.problems:
        raise InvalidInput("--set is not valid:", tuple(map(str, document.problems)))
    return dict(document.data)


def _read_fault(word: str) -> _Fault:
    if word in FAULT_NAMES:
        return _Fault(word, word, None)
    name, _, target = word.rpartition("-")
    if name in FAULT_NAMES and name not in WITHOUT_TARGET and target in ("primary", "replica"):
        return _Fault(word, name, target)
    raise UsageError(f"there is no fault {word!r}; use {FAULT_WORDS}")


def _prepare(fault: _Fault, stack: Sandbox) -> None:
    if fault.name == "reshard" and stack.topology != "cluster":
        raise UsageError(f"reshard is for a cluster, and this is {stack.topology}")
    if (fault.name == "switchover" or fault.target == "replica") and not stack.access.inventory.replicas:
        raise UsageError(f"{fault.word} needs a replica, and this {stack.topology} has none")
    if fault.name in NETWORK_FAULTS:  # build the image first, or the command could finish during the build
        with closing(docker_client(LOCAL_HOST)) as client:
            provide_image(client, CLIENT_IMAGE)


def _break(stack: Sandbox, fault: _Fault, after: float, process: subprocess.Popen[bytes]) -> bool:
    """Inject the fault and heal it. Returns whether the command was running when it came."""
    if _has_ended(process, after):
        return False
    inject = getattr(stack, fault.name.replace("-", "_"))
    done = inject(fault.target) if fault.target else inject()
    _say(f"{fault.word}: {done}")
    if fault.name in NETWORK_FAULTS and process.poll() is not None:
        return False
    if not _has_ended(process, HOLD_SECONDS):
        stack.wait_until_healthy()
        _say("healed")
    return True


def _has_ended(process: subprocess.Popen[bytes], seconds: float) -> bool:
    with suppress(subprocess.TimeoutExpired):
        process.wait(seconds)
    return process.returncode is not None


def _stop(process: subprocess.Popen[bytes]) -> None:
    """End a command that still runs. Ctrl-C in a terminal has reached it already, so it gets a moment first."""
    try:
        if not _has_ended(process, WARM_UP_SECONDS):
            process.terminate()
            _has_ended(process, STOP_SECONDS)
    finally:
        process.kill()
        process.wait()


def _say(text: str) -> None:
    make_console(stderr=True).print(f"redis-topologies: {text}", soft_wrap=True)
