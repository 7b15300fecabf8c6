"""A step of a migration that comes at the wrong time is refused, and each way on that the refusal names leads somewhere."""

import pytest
import redis

from tests.live.following import follow
from tests.live.harness import module_stack
from tests.live.migrating import PASSWORD, migrate
from tests.live.plain_source import plain_source
from tests.live.sandboxes import running_stack
from topologies.errors import ExitCode
from topologies.migration.record import read_record
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.full

KEYS = 100
stack = module_stack(running_stack, "ways-on", {"topology": "standalone"})


@pytest.fixture
def source():
    with plain_source(password=PASSWORD) as made:
        made.fill(KEYS)
        yield made


def copy(stack, source):
    return migrate(stack, "run", "--from", source.url, "--accept-loss")


def test_a_copy_is_continued_or_given_up(stack, source):
    migrate(stack, "run").failed(ExitCode.USAGE).says("--from is missing")
    copy(stack, source).ok()
    source.fill(2 * KEYS)
    follow(Remedy.MIGRATE, stack.script("status").failed(ExitCode.MISSED), stack.env).ok().says(f"{2 * KEYS} keys compared")
    follow(Remedy.ABANDON_MIGRATION, migrate(stack, "back").failed(ExitCode.MISSED), stack.env).ok()
    assert application_client(stack.access()).dbsize() == 0
    assert source.client().set("written", 1)


@pytest.mark.parametrize("options", [(), ("--stopped",)], ids=["paused", "stopped"])
def test_keys_that_the_source_has_not_replicated_stop_the_cut_over(stack, source, options):
    copy(stack, source).ok()
    source.client().eval("redis.set_repl(redis.REPL_NONE) for n = 1, 50 do redis.call('SET', 'local:' .. n, n) end", 0)
    migrate(stack, "cut-over", *options).failed(ExitCode.MISSED).says(f"{KEYS + 50} keys in database 0", "--again")
    with source.client().pipeline() as writes:  # keys expire throughout the next cut-over
        for number in range(3000):
            writes.set(f"session:{number}", 1, px=10 * number + 1)
        writes.execute()
    migrate(stack, "run", "--from", source.url, "--again").ok()
    migrate(stack, "cut-over", *options).ok().says("nothing was lost")
    assert application_client(stack.access()).get("local:50") in ("50", b"50")
    migrate(stack, "confirm").ok()


def test_the_writes_move_to_the_stack_and_back(stack, source):
    copy(stack, source).ok()
    follow(Remedy.CUT_OVER, migrate(stack, "confirm").failed(ExitCode.MISSED), stack.env).ok()
    assert application_client(stack.access()).set("at the stack", 1)
    with pytest.raises(redis.exceptions.NoPermissionError):
        source.client().set("late", 1)
    follow(Remedy.MIGRATE_BACK, copy(stack, source).failed(ExitCode.MISSED), stack.env).ok()
    assert source.client().incr("at the stack") == 2


def test_a_return_gives_up_later_writes_to_the_source(stack, source):
    copy(stack, source).ok()
    migrate(stack, "cut-over").ok()
    with source.client() as client:
        client.execute_command("ACL", "SETUSER", "default", "+@all")
        client.set("late", 1)
        follow(Remedy.MIGRATE_BACK_WITH_LOSS, migrate(stack, "back").failed(ExitCode.USAGE), stack.env).ok()
        assert (client.get("late"), client.dbsize()) == (None, KEYS)


def test_a_migration_is_ended_before_the_next_begins(stack, source):
    copy(stack, source).ok()
    migrate(stack, "cut-over").ok()
    follow(Remedy.CONFIRM_MIGRATION, copy(stack, source).failed(ExitCode.MISSED), stack.env).ok()
    assert read_record(stack.name) is None
    assert application_client(stack.access()).dbsize() == KEYS
