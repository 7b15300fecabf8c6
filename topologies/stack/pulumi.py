"""The only place that talks to Pulumi.

It runs the command line, with JSON output. Pulumi's Automation API runs the same commands, but five of them where one is enough:
the outputs of a stack take 2.2 s of processor time instead of 0.5 s. It also cannot limit or interrupt a command.
"""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import cache
from tempfile import TemporaryFile
from types import FrameType
from typing import IO, Any

from topologies.errors import Busy, ExitCode, ToolkitError, Unreachable, UsageError
from topologies.spec.stack_name import STACK_NAME
from topologies.stack import other_project
from topologies.stack.absent_hosts import absent_hosts, excluded, resources_on
from topologies.stack.inventory import Access, parse_access
from topologies.stack.lock import UPDATE, alone
from topologies.stack.ownership import WITHOUT_METADATA, backend_url, without_login
from topologies.stack.pulumi_processes import locks_of, require_dead
from topologies.stack.stack_config import PROJECT

QUERY_SECONDS = 120
UPDATE_SECONDS = 600
ONE_STATE_WRITE = {"PULUMI_SKIP_CHECKPOINTS": "true"}
"""Has Pulumi write the state once, at the end, not twice for each resource, which takes minutes with a hundred nodes.

Only for stacks that the state does not know yet: after a kill, what was created is found by its labels alone.
"""
FEWER_COLLECTIONS = {"GOGC": "400"}
"""For Pulumi and its providers: with a hundred nodes, a tenth less processor time for 200 MB more memory."""
NO_PULUMI = "pulumi is not on PATH; run `make setup`, then `source env.sh`"
SELECTED = "(selected)"
"""Stands in messages for the name of the stack that `pulumi stack select` has chosen."""

_NOT_FOUND = 6
_CANCELLED = 8
"""Exit codes of Pulumi."""
_CHANGES = {"create": "created", "update": "updated", "replace": "replaced", "delete": "deleted", "same": "unchanged"}


class NoStack(Unreachable):
    """The backend has no stack of that name."""


# ---- queries ----------------------------------------------------------------------------------------------------------------


def query(arguments: Sequence[str], stack: str) -> str:
    """The output of `pulumi ARGUMENTS --stack STACK`; raises what `error_of` makes of a failure."""
    return run([*arguments, "--stack", _pulumi_stack(stack)], stack)


def _pulumi_stack(stack: str) -> str:
    """The name under which Pulumi knows a stack: in another project, one Pulumi stack may have several of ours."""
    if other_project.outputs_file():
        raise Unreachable("saved outputs name no program that could change the stack; use --project in place of --outputs")
    named = os.environ.get(other_project.PULUMI_STACK)
    if other_project.is_meant():
        return named or _pin_selected_stack()
    if named not in (None, "", stack):
        raise UsageError(f"--pulumi-stack {named} names a stack of your own program; add --project DIR, or leave it out")
    return stack


def _pin_selected_stack(state: Mapping[str, Any] | None = None) -> str:
    """Note the selected stack in the environment, so that `pulumi stack select` cannot redirect a command that has begun.

    Its exported `state` has the name, but not the organization, which only Pulumi Cloud has.
    """
    resources = ((state or {}).get("deployment") or {}).get("resources")
    if resources and not backend_url(other_project.project_folder()).startswith("http"):
        name = str(resources[0]["urn"].partition("::")[0].rpartition(":")[2])
    else:
        name = run(["stack", "--show-name", "--fully-qualify-stack-names"], SELECTED).strip()
    os.environ[other_project.PULUMI_STACK] = name
    return name


@cache
def other_stacks() -> dict[str, dict[str, Any]]:
    """The stacks of another project, by name, with their outputs; `up` forgets them."""
    if file := other_project.outputs_file():
        return other_project.read_outputs(file)
    found = other_project.stacks_in_state(state_of_program("--show-secrets"))
    if not found:
        folder = other_project.project_folder()
        raise Unreachable(f"the Pulumi stack in {folder} has no Redis topology that is up; run `pulumi up` there")
    return found


def state_of_program(*options: str) -> dict[str, Any]:
    """The state of another project's program; its secrets only with the option --show-secrets."""
    folder = other_project.project_folder()
    if not other_project.has_project(folder):
        raise UsageError(f"{folder} has no Pulumi.yaml; name the folder of your Pulumi program with --project, or use --outputs")
    selected = os.environ.get(other_project.PULUMI_STACK)
    exported = run(["stack", "export", *options, *(["--stack", selected] if selected else [])], selected or SELECTED)
    state: dict[str, Any] = json.loads(exported)
    if not selected:
        _pin_selected_stack(state)
    return state


def outputs(stack: str) -> dict[str, Any]:
    """All outputs of a stack, with secrets in the clear."""
    found: dict[str, Any] = json.loads(query(["stack", "output", "--json", "--show-secrets"], stack))
    return found


def load_access(stack: str) -> Access:
    """The inventory and the credentials of a stack; raises Unreachable when it is not up."""
    if not STACK_NAME.fullmatch(stack):
        raise UsageError(f"{stack!r} is not a stack name: use lower-case letters, digits and hyphens, at most 40")
    if other_project.is_meant():
        known = other_stacks()
        return parse_access(known[other_project.choose(stack, known)], stack)
    return parse_access(outputs(stack), stack)


def load_connection(stack: str) -> dict[str, Any]:
    """The output `connection` of a stack, which has everything that an application needs."""
    found = other_stacks()[stack] if other_project.is_meant() else outputs(stack)
    if "connection" not in found:
        raise Unreachable(
            f"the outputs of stack {stack} have no `connection`; run `redis-topologies up --stack {stack}` once, which adds it"
        )
    connection: dict[str, Any] = found["connection"]
    return connection


def export(stack: str) -> dict[str, Any]:
    """The state of a stack. Pulumi decrypts its secrets, so a wrong passphrase is found before anything changes."""
    state: dict[str, Any] = json.loads(query(["stack", "export", "--show-secrets"], stack))
    return state


def import_state(stack: str, state: Mapping[str, Any]) -> None:
    """Replace the state of a stack with an edited `export`. Its secrets touch no disk, and Pulumi encrypts them again."""
    run(["stack", "import", "--stack", _pulumi_stack(stack)], stack, text=json.dumps(state))
    other_stacks.cache_clear()


def exists(stack: str) -> bool:
    """Whether the backend has this stack."""
    listed = json.loads(run(["stack", "ls", "--json", "--project", PROJECT], stack))
    return any(entry["name"].rsplit("/", 1)[-1] == stack for entry in listed)


# ---- locks ------------------------------------------------------------------------------------------------------------------


def release_stale_locks(stack: str) -> None:
    """Remove locks whose process is gone; raises Busy when a lock may be in use."""
    locks = locks_of(stack)
    require_dead(stack, locks)
    if locks:
        killed = f"the Pulumi that locked stack {stack} was killed (process {locks[0].pid})"
        print(f"recover: {killed}; releasing its lock", file=sys.stderr, flush=True)
        query(["cancel", "--yes"], stack)


# ---- updates ----------------------------------------------------------------------------------------------------------------


def up(
    stack: str,
    refresh: bool = False,
    *,
    environment: Mapping[str, str] | None = None,
    seconds: float = UPDATE_SECONDS,
    inherited: Sequence[int] = (),
) -> str:
    """Run `pulumi up` without questions and output; returns what changed, for example `2 created, 17 unchanged`.

    With `refresh`, Pulumi first reads what exists, and creates again what is missing. What is on absent hosts is left out. For
    the other options see `run`.
    """
    name = _pulumi_stack(stack) if environment is None else stack
    arguments = ["up", "--yes", "--skip-preview", "--json", *(["--refresh"] if refresh else []), "--stack", name]
    other_stacks.cache_clear()
    with alone(stack, UPDATE):
        if environment is None:  # else it has a backend of its own
            release_stale_locks(stack)
            if hosts := absent_hosts():
                arguments += excluded(resources_on(export(stack)["deployment"]["resources"], hosts))
        return changes(run(arguments, stack, environment=environment, seconds=seconds, inherited=inherited))


def changes(events: str) -> str:
    """The numbers of changed resources from the events that `pulumi up --json` prints; `done` when it reports none."""
    counts: Mapping[str, int] = {}
    for event in _events(events):
        counts = event.get("summaryEvent", {}).get("resourceChanges") or counts
    return ", ".join(f"{counts[name]} {text}" for name, text in _CHANGES.items() if counts.get(name)) or "done"


def _events(text: str) -> Iterable[Mapping[str, Any]]:
    for line in text.splitlines():
        if line.startswith("{"):
            try:
                event = json.loads(line)
            except ValueError:
                continue
            if isinstance(event, dict):
                yield event


@contextmanager
def _output_files(command: str) -> Iterator[list[IO[str]]]:
    """Files for the output of an update, which goes on when this process is killed: its next line would end it with a pipe.

    None for other commands, whose output may be secret and never touches a disk.
    """
    with ExitStack() as opened:
        yield [opened.enter_context(TemporaryFile("w+")) for _ in range(2)] if command == "up" else []


def _whole_text(file: IO[str]) -> str:
    file.seek(0)
    return file.read()


def run(
    arguments: Sequence[str],
    stack: str,
    *,
    environment: Mapping[str, str] | None = None,
    seconds: float = QUERY_SECONDS,
    inherited: Sequence[int] = (),
    text: str | None = None,
) -> str:
    """The output of a Pulumi command about `stack`; raises what `error_of` makes of a failure.

    Pulumi is interrupted, never killed, on Ctrl-C and after `seconds`. `inherited` are open files that it keeps, such as a lock.
    `text` is its standard input.
    """
    with _output_files(arguments[0]) as files:
        try:
            process = subprocess.Popen(
                ["pulumi", *arguments, "--non-interactive", "--color", "never"],
                cwd=other_project.project_folder(environment),
                env={**FEWER_COLLECTIONS, **(os.environ if environment is None else environment)},
                stdin=subprocess.DEVNULL if text is None else subprocess.PIPE,
                stdout=files[0] if files else subprocess.PIPE,
                stderr=files[1] if files else subprocess.PIPE,
                text=True,
                start_new_session=True,
                pass_fds=inherited,
            )
        except FileNotFoundError:
            raise Unreachable(NO_PULUMI) from None
        try:
            output, errors = process.communicate(text, timeout=seconds)
        except (subprocess.TimeoutExpired, KeyboardInterrupt) as error:
            process.send_signal(signal.SIGINT)
            process.communicate()
            if isinstance(error, KeyboardInterrupt):
                raise
            raise Unreachable(
                f"`pulumi {arguments[0]}` of stack {stack} took longer than {seconds:g} s and was interrupted; "
                f"is {_backend()} reachable?"
            ) from None
        if files:
            output, errors = (_whole_text(file) for file in files)
    if process.returncode != 0:
        diagnostics = [event["diagnosticEvent"] for event in _events(output) if "diagnosticEvent" in event]
        reasons = " ".join(" ".join(one["message"] for one in diagnostics if one.get("severity") == "error").split())
        if reasons:  # the update has begun, so the backend, the stack and the passphrase are right
            raise ToolkitError(f"`pulumi {arguments[0]}` of stack {stack} failed: {reasons}")
        raise error_of(errors if errors.strip() else output, stack)
    return output


def _backend() -> str:
    """The URL of the backend for a message: without a login, which that of a database may have."""
    return without_login(backend_url(other_project.project_folder()))


def error_of(text: str, stack: str) -> ToolkitError:
    """The error for the output of a Pulumi command that failed before it began."""
    text = " ".join(text.split())
    if "incorrect passphrase" in text:
        file = os.environ.get("PULUMI_CONFIG_PASSPHRASE_FILE")
        given = f"PULUMI_CONFIG_PASSPHRASE_FILE={file}" if file else "PULUMI_CONFIG_PASSPHRASE"
        return Unreachable(
            f"stack {stack} was made with another passphrase than that of {given}; set PULUMI_CONFIG_PASSPHRASE or "
            f"PULUMI_CONFIG_PASSPHRASE_FILE to the right one. If it is lost, forget the stack with `pulumi stack rm --force "
            f"{stack}` and `rm .stacks/Pulumi.{stack}.yaml`, and bring it up again: data volumes stay"
        )
    if "passphrase must be set" in text:
        return Unreachable(
            f"Pulumi needs the passphrase of stack {stack}: run `source env.sh`, or set PULUMI_CONFIG_PASSPHRASE_FILE to its file"
        )
    if "no stack named" in text and other_project.is_meant():
        name = os.environ.get(other_project.PULUMI_STACK, stack)
        return NoStack(f"there is no Pulumi stack {name} in {_backend()}; `pulumi stack ls` lists those of your program")
    if "no stack named" in text:
        return NoStack(f"there is no stack {stack} in {_backend()}; run `redis-topologies up --stack {stack}`")
    if "currently locked" in text or "Another update is currently in progress" in text:
        return Busy(f"another Pulumi process changes stack {stack}; wait until it has ended, then try again")
    return _backend_error(text, stack)


def _backend_error(text: str, stack: str) -> ToolkitError:
    if "failed to load checkpoint: EOF" in text:
        return Busy(
            f"the state of stack {stack} is being written, or Pulumi was killed while it wrote it. Try again; if that does not "
            f"help, delete the empty files *.attrs in the backend's folder. To prevent it, end the backend's URL with "
            f"{WITHOUT_METADATA}"
        )
    if "could not open bucket" in text or "connection refused" in text or "no such host" in text:
        return Unreachable(f"the Pulumi backend {_backend()} does not answer: {text}")
    return ToolkitError(f"Pulumi failed on stack {stack}: {text or 'it gave no reason'}")


# ---- on the user's terminal -------------------------------------------------------------------------------------------------


def run_in_terminal(arguments: Sequence[str], stack: str, variables: Mapping[str, str] | None = None) -> int:
    """Run a Pulumi command with its own progress display; returns one of our exit codes.

    `variables` are added to the environment.
    """
    try:
        return exit_code(run_visibly(["pulumi", *arguments, "--stack", _pulumi_stack(stack)], variables))
    except FileNotFoundError:
        raise Unreachable(NO_PULUMI) from None


def run_in_other_project(arguments: Sequence[str]) -> int:
    """Run a Pulumi command for the whole program of another project; returns one of our exit codes."""
    selected = os.environ.get(other_project.PULUMI_STACK)
    try:
        return exit_code(run_visibly(["pulumi", *arguments, *(["--stack", selected] if selected else [])]))
    except FileNotFoundError:
        raise Unreachable(NO_PULUMI) from None


def run_visibly(command: Sequence[str], variables: Mapping[str, str] | None = None) -> int:
    """Run any command on the user's terminal to its end; returns its exit code, negative when it was interrupted or killed.

    Ctrl-C reaches the command directly, and this process only waits for it to end. SIGTERM reaches this process alone, and is
    passed on as an interruption, like the end of a terminal. The command is never killed half-way.
    """
    sys.stdout.flush()
    child: subprocess.Popen[bytes] | None = None
    interrupted = early = False

    def interrupt(number: int, _frame: FrameType | None) -> None:
        nonlocal interrupted, early
        interrupted = True
        if child is None:
            early = True
        elif number != signal.SIGINT:
            child.send_signal(signal.SIGINT)

    # Set before the command starts, so that no signal ends this process alone. Not SIG_IGN: the command would inherit that.
    hang_up = () if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else (signal.SIGHUP,)
    before = {number: signal.signal(number, interrupt) for number in (signal.SIGINT, signal.SIGTERM, *hang_up)}
    try:
        variables = {**FEWER_COLLECTIONS, **os.environ, **(variables or {})}
        with subprocess.Popen(command, cwd=other_project.project_folder(), env=variables) as child:
            if early:
                child.send_signal(signal.SIGINT)
            code = child.wait()
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
    # Pulumi ends an interrupted update like a failed one.
    return -signal.SIGINT if interrupted and code != 0 else code


def exit_code(code: int) -> int:
    """Pulumi's exit code (negative: the signal that ended it) as one of ours."""
    if code == 0:
        return ExitCode.OK
    if code in (_CANCELLED, -signal.SIGINT, -signal.SIGTERM, 128 + signal.SIGINT):
        return ExitCode.INTERRUPTED
    if code == _NOT_FOUND:
        return ExitCode.UNREACHABLE
    return ExitCode.BROKEN
