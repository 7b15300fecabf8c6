"""The steps of a soak run: repeatable, and always possible."""

from itertools import islice
from pathlib import Path

import pytest

from tests.soak.steps import (
    Script,
    State,
    allows,
    fields_of,
    first_line,
    may_lose_writes,
    read,
    read_script,
    steps,
    written,
)
from topologies.drills.definition import find
from topologies.errors import InvalidInput
from topologies.paths import PROJECT_FOLDER

COUNT = 80


def start(topology: str, **changed: str) -> State:
    return State((PROJECT_FOLDER / "configs" / f"{topology}.yaml").read_text(), changed)


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_every_step_is_possible_in_the_state_before_it(topology: str) -> None:
    state = start(topology)
    kinds = set()
    for step in islice(steps(state, 7), COUNT):
        kinds.add(step[0])
        match step:
            case ("drill", "run", name, *_):
                assert find(name).misfit(state.inventory) is None
            case ("restore", "--backup", number, *_):
                assert 1 <= int(number) <= state.backups
            case ("set", *_):
                assert allows(state, fields_of(step))
        state = state.after(step)
        assert state.spec
    assert kinds == {"drill", "set", "backup", "restore", "up", "verify"} | ({"reshard"} if topology == "cluster" else set())


def test_the_same_seed_gives_the_same_steps() -> None:
    first, again, other = (list(islice(steps(start("cluster"), seed), 15)) for seed in (7, 7, 8))
    assert first == again != other


def test_encryption_changes_by_one_mode_at_a_time() -> None:
    assert not allows(start("cluster"), {"tls": "required"})
    assert allows(start("cluster", tls="preferred"), {"tls": "required"})


def test_objectives_for_clients_that_wait_do_not_count_for_the_soak() -> None:
    inventory = start("sentinel").inventory
    assert may_lose_writes(("drill", "run", "split-replicas"), inventory)
    assert not may_lose_writes(("drill", "run", "switchover"), inventory)
    assert not may_lose_writes(("set", "replicas=1"), inventory)
    assert may_lose_writes(("restore", "--backup", "1"), inventory)


def test_what_changes_nothing_or_is_refused_is_no_step() -> None:
    assert not allows(start("cluster", shards="4"), {"shards": "4"})
    assert allows(start("cluster", shards="4"), {"shards": "5"})
    assert not allows(start("standalone"), {"shards": "4"})
    assert not allows(start("standalone"), {"replicas": "1"})


def test_a_step_is_read_as_it_was_written() -> None:
    step = ("set", "users.reader=~* +@read")
    assert read(written(step)) == step
    assert read("# removed") == ()


def test_a_file_of_steps_knows_its_stack() -> None:
    spec, changed = Path("configs/my sentinel.yaml"), {"engine.name": "valkey", "users.reader": "~* +@read"}
    script = read_script(f"{first_line(spec, changed, Path('reports/soak-7/steps.txt'))}\nup\n# verify\nverify\n")
    assert (script.spec, script.changed, script.steps) == (spec, changed, (("up",), ("verify",)))
    assert read_script("up") == Script((("up",),), None, {})


def test_a_restore_needs_its_backup() -> None:
    assert read_script("backup create\nbackup create\nrestore --backup 2 --accept-loss").steps
    with pytest.raises(InvalidInput, match=r"step 2, `restore --backup 2 --accept-loss`, needs backup 2"):
        read_script("backup create\nrestore --backup 2 --accept-loss")
