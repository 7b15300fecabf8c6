"""A stack on one machine moves to three; there it is watched, has backups by schedule, and gives its data to another one."""

import json
from collections.abc import Iterator

import pytest

from tests.conftest import FIGURE
from tests.live.backup.test_archive_agent import flush, moment_of, servers_second, wait_archived
from tests.live.backup.test_backup import listed
from tests.live.docker_hosts import SPEC, Machines, stack_on, three_hosts
from tests.live.harness import Stack, build_image
from tests.live.ledger import fill, lost, plain_client
from tests.live.lifecycle import Record
from tests.live.migrating import beside, migrate
from tests.live.monitored import SCRAPE_SECONDS, SMALL, firing, missing_nodes
from tests.live.moving_load import MovingLoad
from tests.waiting import wait_until
from topologies.errors import ExitCode

BACKUP = {"schedule": "* * * * *", "point_in_time": True}
WATCHED = {**SPEC, "monitoring": {}, "backup": BACKUP, "change": {"surge": True}}
KEYS = 50_000
MOST_PAUSE_SECONDS = 1.0
BACKUP_SECONDS = 120
ALERT_SECONDS = 120
BACK_SECONDS = 90

pytestmark = [pytest.mark.full, pytest.mark.monitored]


@pytest.fixture(scope="module")
def machines() -> Iterator[Machines]:
    build_image("monitoring")
    with three_hosts() as found:
        yield found


@pytest.fixture(scope="module")
def stack(machines: Machines, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with stack_on(machines, "three", tmp_path_factory.mktemp("stack"), request.config) as made:
        made.write_spec(WATCHED)
        made.script("hosts", "join").ok()
        made.script("up").ok()
        wait_until("the repository", lambda: "none" if made.script("backup", "list").code else "", BACKUP_SECONDS, 2)
        yield made


def await_backup(stack: Stack) -> str:
    """Wait until the agent has made another backup, and return its id."""

    def newest() -> str:
        return max((row["id"] for row in listed(stack) if row["state"] == "complete"), default="")

    before = newest()
    wait_until("a backup", lambda: "" if newest() > before else f"the newest is {before}", BACKUP_SECONDS, 5)
    return newest()


@pytest.mark.timed
def test_a_stack_on_one_machine_moves_to_three(stack: Stack, record_property: Record) -> None:
    with beside(stack, "one", {**SMALL, "topology": "sentinel", "replicas": 1}) as old:
        old.script("up").ok()
        source, target = old.access(), stack.access()
        fill(source, "before", KEYS)
        with MovingLoad([lambda: plain_client(source), lambda: plain_client(target)], "moving") as load:
            migrate(stack, "run", "--from", f"stack:{stack.name}", "--accept-loss").failed(ExitCode.USAGE).says(
                "is a server of stack"
            )
            migrate(stack, "run", "--from", f"stack:{old.name}", "--accept-loss").ok()
            done = json.loads(migrate(stack, "cut-over", "--json").ok().output)
        record_property(FIGURE, f"cut-over: {done['seconds']:.3f} s, for applications {load.longest_pause:.3f} s")
        assert done["seconds"] < MOST_PAUSE_SECONDS
        assert done["keys"] >= KEYS
        assert load.problems(plain_client(target)) == []
        migrate(stack, "confirm").ok()
    stack.script("status").ok()


def test_data_on_three_hosts_moves_to_one_machine_and_back(stack: Stack) -> None:
    before = fill(stack.access(), "there")
    with beside(stack, "back", {**SMALL, "topology": "standalone"}) as new:
        new.script("up").ok()
        migrate(new, "run", "--from", f"stack:{stack.name}").ok()
        migrate(new, "cut-over").ok()
        after = fill(new.access(), "here")
        migrate(new, "back").ok()
    assert lost(stack.access(), before) + lost(stack.access(), after) == []
    stack.script("status").ok()


def test_backups_come_by_schedule_and_alerts_too_while_a_host_is_away(stack: Stack, machines: Machines) -> None:
    wait_until("all metrics", lambda: missing_nodes(stack), SCRAPE_SECONDS, 1)
    await_backup(stack)
    machines.tell("lose", "3")
    wait_until("an alert", lambda: "" if "RedisHostDown" in firing(stack.name) else str(firing(stack.name)), ALERT_SECONDS, 2)
    await_backup(stack)
    assert "RedisBackupProblem" not in firing(stack.name), "backups go on, whatever else is wrong"
    machines.tell("restart", "3")
    stack.script("up").ok()
    stack.wait_healthy(stack.access(), BACK_SECONDS)


def test_a_flushall_is_undone_from_the_archive_of_the_files_on_all_hosts(stack: Stack) -> None:
    access = stack.access()
    wait_archived(stack, servers_second(access))
    second, ledger = moment_of(access, "before")
    flush(access)
    wait_archived(stack, servers_second(access))
    stack.script("restore", "--at", str(second), "--accept-loss").ok()
    assert lost(access, ledger) == []


def test_another_stack_on_these_hosts_begins_with_a_backup(stack: Stack) -> None:
    ledger = fill(stack.access(), "restored")
    # `backup create` would be refused whenever the agent works, which it does every minute.
    await_backup(stack)  # this one may have begun before the keys were written
    source = {"stack": stack.name, "backup": await_backup(stack)}
    with beside(stack, "copy", {**SPEC, "restore_from": source}) as copy:
        copy.script("up").ok()
        assert lost(copy.access(), ledger) == []
