"""Slow imports that `up` and `status` must not wait for."""

import subprocess
import sys

import pytest


@pytest.mark.parametrize("module", ["topologies.provision.program", "topologies.commands.status", "topologies.commands.up"])
def test_slow_libraries_are_not_imported_at_the_start(module):
    program = f"import sys, {module}; print(*sys.modules)"
    imported = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"redis", "rich", "cryptography.x509"}.intersection(imported)


def test_the_first_resource_of_an_update_waits_for_no_library():
    program = "import sys, topologies.providers, topologies.security.password_generations; print(*sys.modules)"
    imported = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"pydantic", "docker", "redis"}.intersection(imported)
