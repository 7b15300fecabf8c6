"""Options, error output and exit codes that all commands share.

A script defines a function with typer's annotations and ends with `run(function)`. The function may return an `ExitCode`. An
error that the user can solve gives one message without a traceback, and an exit code of `topologies/errors.py`.
"""

import gc
import json
import logging
import os
import sys
import traceback
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NoReturn

import typer

from topologies import remedies
from topologies.commands._help import hide_types
from topologies.commands._log import add_verbose_option, log_file, set_verbose, start_log
from topologies.commands._noting import note_end, note_if_without_lock, noting_locks, remember_contexts
from topologies.commands._output import make_console, replace_closed_streams, tolerate_any_locale
from topologies.commands._signals import end_at_once_on_signals, interruptible
from topologies.errors import ExitCode, ToolkitError
from topologies.paths import state_folder
from topologies.remedies import Advice, Message, as_message
from topologies.stack.program_state import SAVE
from topologies.util.secret_text import masked
lazy from topologies.commands._chosen_stack import chosen_stack
lazy from topologies.docker.engine.docker_context import use_docker_context
lazy from topologies.stack.find_project import ProjectOptions, find_project
lazy from topologies.stack.stack import Project, Stack

DEBUG = "REDIS_TOPOLOGIES_DEBUG"
"""Environment variable: 1 shows the traceback of every error."""
JSON_ERRORS = "REDIS_TOPOLOGIES_JSON_ERRORS"
"""Environment variable: 1 ends every error with a line of JSON, as --json does."""
HELP_OPTIONS = {"help_option_names": ["-h", "--help"]}

log = logging.getLogger(__name__)


def project_options(context: typer.Context) -> ProjectOptions:
    return ProjectOptions(**{name: context.meta.get(name) for name in PROJECT_OPTIONS})


def project_of(context: typer.Context, stack: str | None) -> Project:
    """Find the project that holds `stack`, using this command's options."""
    return find_project(stack, project_options(context))


def stack_of(context: typer.Context, name: str | None) -> ChosenStack:
    """Resolve --stack, given before or after the subcommand. Raises UsageError if it is omitted and there are several."""
    name = context.obj if name is None else name
    _named_stacks.append(name)
    stack = chosen_stack(project_of(context, name), name)
    note_if_without_lock(stack, context)
    return stack


def stack_option(*names: str, help_text: str) -> Any:
    """An option whose value is a `Stack`."""
    return typer.Option(*names, metavar="NAME", help=help_text, parser=str, callback=stack_of, show_default=False)


if TYPE_CHECKING:
    ChosenStack = Stack
else:  # typer evaluates the annotations of a command, also for its help, and that would import `Stack`
    ChosenStack = object

STACK_HELP = "The stack; with only one, it may be left out."
StackOption = Annotated[ChosenStack, stack_option("--stack", help_text=STACK_HELP)]
NameOption = Annotated[str | None, typer.Option("--stack", metavar="NAME", help=STACK_HELP, callback=lambda value: value)]
"""--stack as a plain name: for a stack that may not exist yet, and for command groups. `stack_of` resolves it."""
JsonOption = Annotated[bool, typer.Option("--json", help="Print JSON for programs instead of text for people.")]


def _project_options(
    project: Annotated[
        str | None, typer.Option(metavar="DIR", help="Work on stacks that the Pulumi program in this folder declares.")
    ] = None,
    pulumi_stack: Annotated[
        str | None, typer.Option(metavar="NAME", help="With --project: its Pulumi stack; default: the selected one.")
    ] = None,
    outputs: Annotated[str | None, typer.Option(metavar="FILE", help=f"Use the saved output of `{SAVE}`.")] = None,
) -> None:
    """Options of every command that has --stack."""


PROJECT_OPTIONS = ("project", "pulumi_stack", "outputs")
_locating_options: list[str] = []
"""Those of them that the running command was given, with their values."""
_named_stacks: list[str | None] = []
"""The values of --stack that the running command has resolved."""


def _add_project_options(command: Any) -> None:
    """Add the options above to a command and its subcommands. They are read first, and kept in the context."""
    for inner in getattr(command, "commands", {}).values():
        _add_project_options(inner)
    stack = next((option for option in command.params if option.name == "stack" and option.callback), None)
    if stack is None:
        return
    stack.required = False  # `stack_of` asks for it where it is needed
    template = typer.Typer(add_completion=False)
    template.command()(_project_options)
    for option in typer.main.get_command(template).params:
        if option.name in PROJECT_OPTIONS and option.name not in {known.name for known in command.params}:
            option.is_eager, option.expose_value = True, False
            option.callback = _remember
            command.params.append(option)


def _remember(context: Any, option: Any, value: str | None) -> None:
    if value is not None:
        context.meta[option.name] = value
        _locating_options.extend((option.opts[0], value))


def locating_options() -> tuple[str, ...]:
    """The options that an advised command needs to find the stack of the running one."""
    return tuple(_locating_options)


def advice_as_json(advice: Iterable[Advice]) -> list[dict[str, Any]]:
    """The list `advice` of --json, for the stack that this command works on."""
    return remedies.as_json(advice, _locating_options)


def run(command: Callable[..., Any] | typer.Typer) -> NoReturn:
    """Run a script's function, or an app with several commands, and end the process with its exit code."""
    replace_closed_streams()
    end_at_once_on_signals()
    tolerate_any_locale()
    start_log(state_folder() / "log" / "redis-topologies.log", sys.argv[1:])
    use_docker_context()
    with noting_locks():
        code = exit_code(command, sys.argv[1:], Path(sys.argv[0]).name, interruptible)
        note_end(code)
    log.info("exit code %d", code)
    gc.freeze()  # skip garbage collection at exit, which takes a quarter as long as the imports
    raise SystemExit(code)


def exit_code(
    command: Callable[..., Any] | typer.Typer,
    arguments: Sequence[str],
    name: str = "script",
    around: Callable[[], AbstractContextManager[None]] = nullcontext,
) -> int:
    """Run a command within `around`; returns its exit code, and prints one message to stderr after an error."""
    set_verbose(False)
    _locating_options.clear()
    _named_stacks.clear()
    report = partial(_report, as_json="--json" in arguments or bool(os.environ.get(JSON_ERRORS)))
    try:
        with around():
            ended = _invoke(_app(command), arguments, name)
            sys.stdout.flush()
    except ToolkitError as error:
        log.error("%s: %s", type(error).__name__, error)
        return report(error.final_message.located(next(iter(_named_stacks), None), _locating_options), error.exit_code)
    except typer.TyperException as error:
        message = error.format_message().rstrip(".")
        return report(message if message.startswith("Usage:") else f"{message}; see {name} --help", ExitCode.USAGE)
    except (BrokenPipeError, SystemExit) as error:
        if isinstance(error, SystemExit) and not isinstance(error.__context__, BrokenPipeError):
            raise
        # The reader of the pipe has ended. Python must not write to it any more, not even when it closes its files.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return ExitCode.INTERRUPTED
    except (KeyboardInterrupt, typer.Abort):  # fmt: skip
        return report("interrupted", ExitCode.INTERRUPTED)
    except Exception as error:
        log.exception("unexpected error")
        where = f"The traceback is in {file}" if (file := log_file()) else f"Run it again with {DEBUG}=1 to see where."
        return report(f"{name} failed: {type(error).__name__}: {masked(str(error))}\n{where}", ExitCode.BROKEN)
    return ended


def new_app(**options: Any) -> typer.Typer:
    """An app for a script with several commands, or with arguments that typer does not know."""
    return typer.Typer(
        add_completion=False, rich_markup_mode=None, pretty_exceptions_enable=False, context_settings=HELP_OPTIONS, **options
    )


def as_command(command: Callable[..., Any] | typer.Typer) -> Any:
    """Build the runnable command, adding -v, --project, --pulumi-stack and --outputs."""
    found = typer.main.get_command(_app(command))
    _add_project_options(found)
    add_verbose_option(found)
    hide_types(found)
    remember_contexts(found)
    for inner in getattr(found, "commands", {}).values():  # typer would cut the first sentence off at the end of the line
        inner.short_help = inner.get_short_help_str(limit=sys.maxsize)
    return found


def _app(command: Callable[..., Any] | typer.Typer) -> typer.Typer:
    if isinstance(command, typer.Typer):
        return command
    app = new_app()
    app.command(context_settings=HELP_OPTIONS)(command)
    return app


def _invoke(app: typer.Typer, arguments: Sequence[str], name: str) -> int:
    ended = as_command(app).main(list(arguments), prog_name=name, standalone_mode=False)
    if ended == ExitCode.INTERRUPTED:
        raise KeyboardInterrupt  # typer returns its code instead
    return int(ended) if isinstance(ended, int) else ExitCode.OK


def _report(message: str | Message, code: ExitCode, as_json: bool) -> int:
    if os.environ.get(DEBUG):
        traceback.print_exc()
    make_console(stderr=True).print(str(message), style="red" if code != ExitCode.INTERRUPTED else None)
    if as_json:
        print(
            json.dumps({"error": str(message), "exit_code": int(code), "advice": advice_as_json(as_message(message).advice)}),
            file=sys.stderr,
        )
    return code
