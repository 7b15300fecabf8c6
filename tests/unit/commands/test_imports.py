"""Slow imports that `up` and `status` must not wait for."""

import subprocess
import sys

import pytest


@pytest.mark.parametrize("module", ["topologies.provision.program", "topologies.commands.status"])
def test_the_redis_client_is_not_imported_at_the_start(module):
    program = f"import sys, {module}; print('redis' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", program], text=True).strip() == "False"
