"""Compares a running stack with its spec: processes, limits, users, secrets, configuration, replication, clients.

usage: redis-topologies verify --stack STACK [--json]

It writes a few keys, removes them, and changes nothing else. Exit code 0 when everything is as declared, 10 when a check failed,
69 when the stack is not up.
"""

import time
from collections.abc import Iterable

from rich.console import Console
from rich.table import Table

from topologies.checks.examination import examine_stack
from topologies.checks.verify import CheckResult, Collector, check_stack
from topologies.commands._command import JsonOption, StackOption, make_console, print_json
from topologies.errors import ExitCode, Unreachable
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.observing.observation import observe_stack
from topologies.stack.inventory import Access
from topologies.util.plural import plural

MAX_FAILURES_SHOWN = 40


def require_up(access: Access) -> None:
    """Raises Unreachable when not a single node of the stack answers."""
    if not observe_stack(access).answering:
        raise Unreachable(f"stack {access.inventory.stack} is not up: ", diagnose(examine_stack(access)).causes[0].message)


def show(console: Console, access: Access, collector: Collector, seconds: float) -> None:
    """Print the summary by group, every failure with its reason, and hints about the machine."""
    inventory = access.inventory
    engine = f"{inventory.engine.name} {inventory.engine.version}"
    table = Table(title=f"{inventory.stack}: {inventory.topology}, {engine}, {plural(len(inventory.nodes), 'node')}")
    table.add_column("what was checked")
    for heading in ("checks", "failed"):
        table.add_column(heading, justify="right")
    for group in dict.fromkeys(check.group for check in collector.checks):
        own = [check for check in collector.checks if check.group == group]
        failed = sum(not check.passed for check in own)
        table.add_row(group, str(len(own)), str(failed) if failed else "-", style="red" if failed else None)
    console.print(table)
    failures = [check for check in collector.checks if not check.passed]
    for check in failures[:MAX_FAILURES_SHOWN]:
        subject = f" [{check.subject}]" if check.subject else ""
        console.print(f"FAILED {check.group}: {check.sentence}{subject}\n       {check.reason}", soft_wrap=True)
    if len(failures) > MAX_FAILURES_SHOWN:
        console.print(f"… and {len(failures) - MAX_FAILURES_SHOWN} more (all of them: --json)")
    for hint in dict.fromkeys(collector.hints):
        console.print(f"hint: {hint}", soft_wrap=True)
    verdict = "as declared" if not failures else "NOT as declared"
    passed = len(collector.checks) - len(failures)
    console.print(f"{verdict}: {plural(passed, 'check')} passed, {len(failures)} failed, in {seconds:.1f} s")


def exit_code(checks: Iterable[CheckResult]) -> ExitCode:
    return ExitCode.OK if all(check.passed for check in checks) else ExitCode.MISSED


def main(stack: StackOption, as_json: JsonOption = False) -> int:
    """Test that a running stack does what its spec declares: logins, persistence, replication, containers.

    `drift` only compares settings, `check` reads spec files, and `doctor` checks this machine.
    """
    access = stack.access()
    require_up(access)
    started = time.monotonic()
    collector = check_stack(access)
    seconds = time.monotonic() - started
    code = exit_code(collector.checks)
    if as_json:
        print_json(
            {
                "stack": stack.name,
                "topology": access.inventory.topology,
                "as_declared": code == ExitCode.OK,
                "passed": sum(check.passed for check in collector.checks),
                "failed": sum(not check.passed for check in collector.checks),
                "seconds": round(seconds, 1),
                "hints": list(dict.fromkeys(collector.hints)),
                "checks": [check.as_data() for check in collector.checks],
            }
        )
    else:
        show(make_console(), access, collector, seconds)
    return code
