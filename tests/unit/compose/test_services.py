import signal
import subprocess
from types import SimpleNamespace

import pytest

from topologies.compose.services import run_compose


def test_compose_runs_to_its_end_if_ctrl_c_comes_while_it_starts(tmp_path, monkeypatch):
    """Else the clients are started again first, and then the unfinished `stop` leaves them stopped."""
    start = subprocess.Popen.__init__

    def interrupted_start(*arguments, **options):
        start(*arguments, **options)
        signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(subprocess.Popen, "__init__", interrupted_start)
    project = SimpleNamespace(command=lambda: ["sh", "-c", 'sleep 0.2; touch "$0"'])
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            run_compose(project, None, str(tmp_path / "ended"))
    finally:
        signal.signal(signal.SIGINT, before)
    assert (tmp_path / "ended").exists()
