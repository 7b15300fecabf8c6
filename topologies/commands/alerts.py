"""The alerts of a stack that has `monitoring` in its spec."""

from datetime import UTC, datetime
from typing import Annotated, Any

import typer
lazy from rich.text import Text

from topologies.commands._command import JsonOption, NameOption, new_app, stack_of
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, InvalidInput, UsageError
from topologies.remedies import Remedy, advised
from topologies.util.plural import plural
lazy from topologies.monitoring.alerts import ALERTS
lazy from topologies.monitoring.notifications import TEST_SECONDS, Notifications, RaisedAlert, State
lazy from topologies.monitoring.stack_facts import describe_silence, undelivered
lazy from topologies.spec.durations import parse_duration, words_of
lazy from topologies.spec.field_paths import listed, near
lazy from topologies.util.dates import day

LONGEST_SILENCE_DAYS = 366

app = new_app(help=__doc__)


def _monitored(context: typer.Context, stack: str | None) -> tuple[str, Notifications]:
    """The name of the stack, and its alerts."""
    inventory = stack_of(context, stack).access().inventory
    if inventory.declared.monitoring is None:
        raise InvalidInput(
            advised(
                f"stack {inventory.stack} is not monitored",
                Remedy.UP(inventory.stack, first="write `monitoring: {}` into its spec"),
            )
        )
    return inventory.stack, Notifications(inventory.stack)


@app.callback()
def main(context: typer.Context, stack: NameOption = None) -> None:
    """The alerts of a monitored stack."""
    context.obj = stack


@app.command("list")
def list_alerts(context: typer.Context, stack: NameOption = None, as_json: JsonOption = False) -> ExitCode:
    """Show the alerts that fire, silences, and receivers that fail. Ends with 10 when an alert fires or a receiver fails."""
    name, notifications = _monitored(context, stack)
    state = notifications.state()
    firing = [_as_data(alert, state) for alert in state.alerts if alert.state == "firing"]
    if as_json:
        silences = [{"alert": silence.alert, "until": silence.until.isoformat()} for silence in state.silences]
        receivers = [{"name": receiver, "error": found.error or None} for receiver, found in state.deliveries.items()]
        print_json({"stack": name, "alerts": firing, "silences": silences, "receivers": receivers})
    else:
        lines = [_line(alert) for alert in firing] or [Text(f"no alert of stack {name} fires", style="green")]
        lines += [Text(describe_silence(silence), style="yellow") for silence in state.silences]
        lines += [Text(text, style="red") for text in undelivered(state)]
        make_console().print(*lines, sep="\n", soft_wrap=True)
    return ExitCode.MISSED if firing or undelivered(state) else ExitCode.OK


def _as_data(alert: RaisedAlert, state: State) -> dict[str, Any]:
    name = alert.labels["alertname"]
    return {
        "name": name,
        "severity": alert.labels["severity"],
        "summary": alert.annotations["summary"],
        "command": alert.annotations["command"],
        "since": alert.since.isoformat(),
        "silenced": any(silence.alert in (None, name) for silence in state.silences),
        "labels": alert.labels,
    }


def _line(alert: dict[str, Any]) -> Text:
    age = words_of(max(0, (datetime.now(UTC) - datetime.fromisoformat(alert["since"])).total_seconds()))
    return Text.assemble(
        (alert["name"], "red" if alert["severity"] == "critical" else "yellow"),
        f" ({alert['severity']}, for {age}{', silenced' if alert['silenced'] else ''}): {alert['summary']}",
        (f"\n  first run: {alert['command']}", "dim"),
    )


@app.command()
def test(context: typer.Context, stack: NameOption = None, as_json: JsonOption = False) -> ExitCode:
    """Send a test alert through each receiver, and say whether it arrived. Ends with 10 when one did not, 20 when unknown."""
    name, notifications = _monitored(context, stack)
    outcomes = notifications.test()
    if not outcomes:
        raise InvalidInput(
            advised(
                f"stack {name} has no receiver, so its alerts are on the live page only",
                Remedy.UP(name, first="add one to its spec, for example monitoring.slack"),
            )
        )
    if as_json:
        results = [
            {"name": receiver, "arrived": None if error is None else not error, "error": error or None}
            for receiver, error in outcomes.items()
        ]
        print_json({"stack": name, "receivers": results})
    else:
        make_console().print(*(_verdict(receiver, error) for receiver, error in outcomes.items()), sep="\n", soft_wrap=True)
    if any(outcomes.values()):
        return ExitCode.MISSED
    return ExitCode.UNKNOWN if None in outcomes.values() else ExitCode.OK


def _verdict(receiver: str, error: str | None) -> Text:
    if error is None:
        return Text(f"{receiver}: unknown, no outcome within {TEST_SECONDS} s", style="magenta")
    return Text(f"{receiver}: did not arrive: {error}", style="red") if error else Text(f"{receiver}: arrived", style="green")


@app.command()
def silence(
    context: typer.Context,
    duration: Annotated[str, typer.Argument(help="How long, for example 30m or 2h; `off` ends it.", show_default=False)],
    stack: NameOption = None,
    alert: Annotated[str | None, typer.Option(metavar="NAME", help="Only this alert; default: all.")] = None,
) -> None:
    """Send no notifications for some time. Alerts stay on the live page, and the heartbeat continues."""
    seconds = _silence_seconds(duration)
    chosen = _alert_name(alert) if alert else None
    name, notifications = _monitored(context, stack)
    if seconds:
        until = day(notifications.silence(seconds, chosen).timestamp())
        print(f"{f'{chosen} of stack {name} is' if chosen else f'all alerts of stack {name} are'} silenced until {until}")
        print(f"to end that: {Remedy.END_SILENCE(name).command()}")
    else:
        print(f"ended {plural(notifications.end_silences(chosen), 'silence')} of stack {name}")


def _silence_seconds(duration: str) -> float:
    """0 to end a silence. Raises UsageError."""
    seconds = 0 if duration.strip().lower() in ("off", "0") else parse_duration(duration)
    if seconds is None or 0 < seconds < 1 or seconds > LONGEST_SILENCE_DAYS * 86400:
        raise UsageError(f"{duration!r} is not a time from 1s to {LONGEST_SILENCE_DAYS}d; write for example 30m, 2h or off")
    return float(seconds)


def _alert_name(given: str) -> str:
    """The alert in its own spelling, also for `nodedown`. Raises UsageError: a silence of an unknown name would do nothing."""
    names = {alert.name.lower(): alert.name for alert in ALERTS}
    wanted = "redis" + given.lower().removeprefix("redis")
    if wanted in names:
        return names[wanted]
    meant = near(wanted, names)
    raise UsageError(
        f"there is no alert {given!r}; {f'did you mean {names[meant]}?' if meant else f'use {listed(names.values())}'}"
    )
