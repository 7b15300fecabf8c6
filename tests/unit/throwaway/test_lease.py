"""The script that ends a container with its lease. `sleep` returns at once here."""

import os
import shutil
import signal
import subprocess
from contextlib import suppress

import pytest

from topologies.throwaway.lease import SCRIPT


@pytest.fixture
def lease(tmp_path):
    """Runs the script, and returns its exit status."""
    shutil.copy(SCRIPT, tmp_path)
    (tmp_path / "sleep").symlink_to(shutil.which("true"))
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}

    def run(*arguments):
        command = ["sh", tmp_path / SCRIPT.name, *arguments]
        with subprocess.Popen(command, cwd=tmp_path, env=env, stdin=subprocess.DEVNULL, start_new_session=True) as process:
            try:
                return process.wait(60)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)  # as the end of a container does

    return run


def test_a_container_whose_lease_is_never_claimed_ends_without_a_restart(lease):
    assert lease("run", "tail", "-f", "/dev/null") == 0


def test_nothing_starts_after_the_owner_has_closed_the_carriers_input(lease, tmp_path):
    assert lease("hold") == 0
    assert lease("run", "touch", "started") == 0
    assert not (tmp_path / "started").exists()


@pytest.mark.parametrize(("own", "status"), [(3, 3), (0, 1)])
def test_a_server_that_ends_by_itself_is_restarted(lease, tmp_path, own, status):
    (tmp_path / "lease").write_text("held\n")
    assert lease("run", "sh", "-c", f"exit {own}") == status
