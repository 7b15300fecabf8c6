"""Examines a stack for `status`, once or until Ctrl-C, and collects the hints that need its project."""

import json
import shlex
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import asdict, replace
from datetime import UTC, datetime

lazy from docker.errors import APIError
lazy from rich.live import Live

from topologies import PROGRAM
from topologies.commands._command import locating_options
from topologies.commands._log import is_verbose
from topologies.commands._output import make_console, print_json
from topologies.commands._working import moving_bar
from topologies.errors import ExitCode, Unreachable
from topologies.remedies import Message
lazy from topologies.checks.examination import gather_all_facts
lazy from topologies.commands._status import data, exit_code_of, view
lazy from topologies.docker.engine.docker_client import docker_client
lazy from topologies.docker.engine.kernel_settings import host_hints
lazy from topologies.docker.state.state_guard import require_current_state
lazy from topologies.events.incidents import describe_incidents, recent_incidents
lazy from topologies.health.diagnosing.diagnosis import diagnose
lazy from topologies.health.observing.facts import Facts
lazy from topologies.health.observing.observation import observe_fleet
lazy from topologies.health.observing.open_containers import describe_open, open_servers
lazy from topologies.operations.rotation.old_password_use import old_password_use
lazy from topologies.operations.rotation.progress import authority_warning, describe
lazy from topologies.provision.lifecycle.old_copies import returned_hosts
lazy from topologies.servers.node_connections import Fleet
lazy from topologies.spec.engine_versions import version_notes
lazy from topologies.spec.host_names import LOCAL_HOST
lazy from topologies.stack.inventory import Access, Inventory
lazy from topologies.stack.stack import Stack


def show_status(stack: Stack, as_json: bool, watch: bool, interval: float) -> ExitCode:
    access = stack.access()
    inventory = access.inventory
    with moving_bar(), Fleet(access) as fleet, ThreadPoolExecutor(5) as pool:
        observation = observe_fleet(fleet, inventory)
        # The kernel's settings do not change, so they are shown only on request, or when a node cannot persist its data.
        is_failing = any(node.info and not node.info.persistence.is_ok for node in observation.nodes)
        running = [node.name for node in observation.answering] if as_json or is_failing or is_verbose() else []
        of_hosts = pool.submit(host_hints, inventory, running)
        returned = pool.submit(_returned_hosts, stack, inventory)
        exposure = pool.submit(_exposure, inventory)
        incidents = pool.submit(recent_incidents, inventory, [node.name for node in observation.answering])
        gathering = pool.submit(gather_all_facts, fleet, access, observation)
        # These two need only CPU time, so they fill the wait for Docker.
        edits = stack.edit_notes()
        console = None if as_json else make_console()
        facts = gathering.result()
        observation = facts.observation  # it has lags and missing files, too
        notes = (*facts.notes, *returned.result(), *exposure.result())
        judged = diagnose(replace(facts, notes=notes))
        if judged.causes:
            require_current_state(stack)  # an older state would be the real cause
        hints = of_hosts.result() + edits + _hints(stack, fleet, inventory)
        events_command = shlex.join((PROGRAM, "events", "--stack", inventory.stack, *locating_options()))
        hints += describe_incidents(incidents.result(), events_command)
    if watch:
        with Fleet(access) as fleet:
            _watch(fleet, access, hints, as_json, interval)
    if console is None:
        print_json(data(observation, inventory, judged, hints) | {"kept_files": list(map(asdict, facts.kept))})
    elif observation.answering:
        console.print(view(observation, inventory, judged, hints), crop=False)
    else:
        raise Unreachable(f"stack {inventory.stack}: ", judged.causes[0].message)
    return exit_code_of(observation, judged)


def _hints(stack: Stack, fleet: Fleet, inventory: Inventory) -> tuple[str, ...]:
    """A program's stack gets none about rotations, because asking Pulumi is too slow."""
    now = datetime.now(UTC)
    rotations = stack.known_rotations()
    return (
        *(use.describe(now) for use in old_password_use(fleet, inventory)),
        *(describe(rotations, inventory, now) if rotations is not None else ()),
        *version_notes(inventory.engine.name, inventory.engine.version),
        *filter(None, [authority_warning(inventory, now)]),
    )


def _returned_hosts(stack: Stack, inventory: Inventory) -> tuple[Message, ...]:
    if not any(host.drained for host in inventory.declared.hosts.values()):
        return ()
    return tuple(returned_hosts(stack, inventory))


def _exposure(inventory: Inventory) -> tuple[Message, ...]:
    if inventory.is_on_hosts:
        return ()
    try:
        with closing(docker_client(LOCAL_HOST)) as client:
            names = list(open_servers(client, inventory))
    except (Unreachable, APIError):  # fmt: skip
        return ()  # the diagnosis says that the state of containers is not known
    return (describe_open(names, inventory),) if names else ()


def _watch(fleet: Fleet, access: Access, hints: tuple[str, ...], as_json: bool, interval: float) -> None:
    """Refresh the output until Ctrl-C."""
    inventory = access.inventory

    def repeat(show: Callable[[Facts], None]) -> None:
        while True:
            show(gather_all_facts(fleet, access, observe_fleet(fleet, inventory)))
            time.sleep(interval)

    if as_json:
        repeat(lambda facts: print(json.dumps(data(facts.observation, inventory, diagnose(facts), hints)), flush=True))
    console = make_console()
    with Live(console=console, auto_refresh=False, screen=console.is_terminal) as live:
        repeat(lambda facts: live.update(view(facts.observation, inventory, diagnose(facts), hints), refresh=True))
