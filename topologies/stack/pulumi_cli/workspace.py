"""The folder and the environment in which Pulumi runs, and the one function that starts it.

It runs the command line, with JSON output. Pulumi's Automation API runs the same commands, but five of them where one is enough:
the outputs of a stack take 2.2 s of CPU time instead of 0.5 s. It also cannot limit or interrupt a command.
"""

import logging
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import IO, Any

from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.stack.pulumi_cli.backend import backend_folder, backend_url, project_settings, without_login
from topologies.stack.pulumi_cli.events import Event, event_file, parse_event
from topologies.stack.pulumi_cli.failure_log import combined, failure_log
from topologies.stack.pulumi_cli.failures import error_of
from topologies.stack.pulumi_cli.install import provide_pulumi
from topologies.stack.pulumi_cli.provider_errors import provider_message
from topologies.stack.pulumi_cli.terminal import exit_code, run_visibly
from topologies.util.ssh.shared_multiplexers import with_shared_multiplexers
from topologies.util.user_name import user_name

log = logging.getLogger(__name__)

QUERY_SECONDS = 120
RUNS_PROGRAM = ("up", "preview")
FEWER_COLLECTIONS = {"GOGC": "400"}
"""Tunes Go's garbage collector in Pulumi and its providers. With 100 nodes, it trades 200 MB for a tenth of the CPU time."""
EMPTY_VARIABLE = "REDIS_TOPOLOGIES_EMPTY"
"""Pulumi cannot unset a variable for one provider, but it can give it the value of another one."""


@dataclass(frozen=True)
class Workspace:
    """A Pulumi project. `variables` are added to the environment.

    With `any_version`, a Pulumi on PATH is used as it is: the user runs the project with that one, too.
    """

    folder: Path
    variables: Mapping[str, str] = field(default_factory=dict)
    any_version: bool = True

    @cached_property
    def project_name(self) -> str:
        return str((project_settings(self.folder) or {}).get("name", ""))

    @cached_property
    def backend_url(self) -> str:
        return self.variables.get("PULUMI_BACKEND_URL") or backend_url(self.folder)

    @property
    def backend_name(self) -> str:
        """The backend's URL for messages, without the login that a database URL may contain."""
        return without_login(self.backend_url)

    @property
    def backend_folder(self) -> Path | None:
        """None unless the backend is a local one."""
        return backend_folder(self.backend_url, self.folder)

    @cached_property
    def _cli_variables(self) -> Mapping[str, str]:
        if self.any_version and shutil.which("pulumi"):
            return {}
        return provide_pulumi(lambda line: print(line, file=sys.stderr, flush=True)).environment

    def provide_cli(self) -> None:
        """Find or install Pulumi now, before two threads need it at once."""
        _ = self._cli_variables

    def _environment(self, variables: Mapping[str, str] | None) -> dict[str, str]:
        inherited = {**FEWER_COLLECTIONS, **os.environ, **self._cli_variables}
        inherited["USER"] = inherited.get("USER") or user_name()  # Pulumi needs it for a user id without a name
        return with_shared_multiplexers({**inherited, **self.variables, **(variables or {}), EMPTY_VARIABLE: ""})

    def run(
        self,
        arguments: Sequence[str],
        stack: str,
        *,
        variables: Mapping[str, str] | None = None,
        seconds: float = QUERY_SECONDS,
        text: str | None = None,
    ) -> str:
        """Run a Pulumi command about `stack`, and return its output. `text` is its standard input.

        Pulumi is interrupted, never killed, on Ctrl-C and after `seconds`. Raises the error of the program or its providers,
        or else what `error_of` makes of a failure.
        """
        if arguments[0] not in RUNS_PROGRAM:
            return self._run(arguments, stack, variables, seconds, text)
        with failure_log() as failures:
            try:
                return self._run(arguments, stack, {**(variables or {}), **failures.variables}, seconds, text)
            except ToolkitError:
                if recorded := failures.read():
                    raise combined(recorded) from None
                raise

    def _run(
        self, arguments: Sequence[str], stack: str, variables: Mapping[str, str] | None, seconds: float, text: str | None
    ) -> str:
        environment, backend = self._environment(variables), self.backend_name
        with _output_files(arguments[0]) as files:
            process = subprocess.Popen(
                ["pulumi", *arguments, "--non-interactive", "--color", "never"],
                cwd=self.folder,
                env=environment,
                stdin=subprocess.DEVNULL if text is None else subprocess.PIPE,
                stdout=files[0] if files else subprocess.PIPE,
                stderr=files[1] if files else subprocess.PIPE,
                encoding="utf-8",
                errors="replace",
                start_new_session=True,
            )
            try:
                output, errors = process.communicate(text, timeout=seconds)
            except (subprocess.TimeoutExpired, KeyboardInterrupt) as error:
                process.send_signal(signal.SIGINT)
                process.communicate()
                if isinstance(error, KeyboardInterrupt):
                    raise
                raise Unreachable(
                    f"`pulumi {arguments[0]}` of stack {stack} took longer than {seconds:g} s and was interrupted; "
                    f"is {backend} reachable?"
                ) from None
            if files:
                output, errors = (_whole_text(file) for file in files)
        log.debug("pulumi %s of stack %s ended with %d", " ".join(arguments[:2]), stack, process.returncode)
        if process.returncode != 0:
            diagnostics = [event["diagnosticEvent"] for event in events_in(output) if "diagnosticEvent" in event]
            messages = [provider_message(one["message"]) for one in diagnostics if one.get("severity") == "error"]
            reasons = " ".join(" ".join(messages).split())
            if reasons:  # the update has begun, so the backend, the stack and the passphrase are right
                raise CheckFailed(f"`pulumi {arguments[0]}` of stack {stack} failed: {reasons}")
            raise error_of(errors if errors.strip() else output, stack, backend, environment)
        return output

    def run_in_terminal(
        self, arguments: Sequence[str], variables: Mapping[str, str] | None = None, stdout: IO[Any] | None = None
    ) -> int:
        """Run a Pulumi command with its own display; returns one of our exit codes."""
        code = run_visibly(["pulumi", *arguments], self.folder, self._environment(variables), stdout, handles_hangup=False)
        log.debug("pulumi %s ended with %d", " ".join(arguments[:1]), code)
        return exit_code(code)


def events_in(text: str) -> Iterable[Event]:
    return filter(None, map(parse_event, text.splitlines()))


@contextmanager
def _output_files(command: str) -> Iterator[list[IO[str]]]:
    """Files for the output of an update; see `event_file`. None for other commands, which write to pipes."""
    with ExitStack() as opened:
        yield [opened.enter_context(event_file()) for _ in range(2)] if command == "up" else []


def _whole_text(file: IO[str]) -> str:
    file.seek(0)
    return file.read()
