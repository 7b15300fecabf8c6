"""Whatever dies beside the server is started again, and no server starts on half a configuration. The real scripts run."""

import subprocess

import pytest

from tests.unit.node.interruptions import running
from topologies.paths import NODE_SCRIPTS


@pytest.fixture
def run(tmp_path):
    """A primary that is about to lift its guard."""
    with running(tmp_path, "sentinel") as run:
        run.start()
        run.run_until(lambda: any("CONFIG SET min-replicas" in str(step) for step in run.container.steps.values()))
        yield run


def health_status(run) -> int:
    with run.container.check_health() as check:
        run.run_until(lambda: check.poll() is not None)
    return check.returncode


def test_a_task_that_dies_leaves_the_guard_closed_and_runs_again(run):
    run.kill_beside_server("complete_start")
    assert not run.stack.takes_writes(run.stack.own)
    run.tick()
    assert run.stack.takes_writes(run.stack.own)
    run.tick()
    assert run.container.log.count("has died") == 1
    assert health_status(run) == 0


def test_the_health_check_reports_a_dead_watcher_and_starts_another(run):
    run.kill_beside_server("complete_start", "watcher")
    assert [health_status(run), health_status(run)] == [1, 0]
    run.run_until(run.is_idle)
    assert "the watcher has died" in run.container.log
    assert run.stack.takes_writes(run.stack.own)


def test_the_health_check_replaces_a_watcher_whose_scripts_have_changed(run):
    run.run_until(run.is_idle)
    run.tick()
    markers = [run.container.root / "tmp/node" / name for name in ("watcher", "record_offsets")]
    before = {int(marker.read_text()) for marker in markers}
    with (run.container.root / "config/scripts/links.sh").open("a") as script:
        script.write("tend_links() { say the new function runs; }\n")
    assert [health_status(run), health_status(run)] == [0, 0]
    run.tick()
    assert run.container.log.count("the scripts have changed") == 1
    assert "the new function runs" in run.container.log and "has died" not in run.container.log
    assert not before & run.container.run_until_blocked()


@pytest.mark.parametrize("missing", ["declared.conf", "service.conf"])
def test_a_sentinel_does_not_start_without_its_settings(tmp_path, missing):
    (tmp_path / "sentinel.conf").write_text(learnt := "sentinel monitor main 10.0.0.10 6379 2\n")
    for name in {"declared.conf", "service.conf", "redis-cli"} - {missing}:
        (tmp_path / name).touch(mode=0o755)
    script = """
        NODE=sentinel-1 SERVICE=main ADDRESS=10.0.0.3 TLS_MODE=off QUORUM=2 LINK_PORT=1 SENTINEL_LINK_PORT=2 PATH=$PATH:$PWD
        starting_shell=$$; trap 'exit 78' USR1
        . "$0/common.sh"; . "$0/sentinel.sh"; DATA=. shared=.
        write_sentinel_conf"""
    done = subprocess.run(["sh", "-uc", script, NODE_SCRIPTS], cwd=tmp_path, capture_output=True, check=False)
    assert (done.returncode, (tmp_path / "sentinel.conf").read_text()) == (78, learnt)
