"""A command that a message advises leads to the same Pulumi program as the one that printed it."""

import pytest

from topologies.package_commands import with_project_options
from topologies.stack import other_project

OPTIONS = "--project '/srv/my shop' --pulumi-stack acme/prod"


@pytest.mark.parametrize(
    ("message", "advised"),
    [
        ("run `make up STACK=shop-prod-cache`.", f"run `scripts/up.py {OPTIONS}`."),
        ("redis-topologies up", f"redis-topologies up {OPTIONS}"),
        ("scripts/switchover.py --stack a-b --takeover", f"scripts/switchover.py --stack a-b {OPTIONS} --takeover"),
        ("redis-topologies backup check --stack a", f"redis-topologies backup check --stack a {OPTIONS}"),
    ],
)
def test_advice_repeats_the_options_that_name_the_program(monkeypatch, message, advised):
    assert with_project_options(message) == message
    monkeypatch.setenv(other_project.PROJECT, "/srv/my shop")
    monkeypatch.setenv(other_project.PULUMI_STACK, "acme/prod")
    assert with_project_options(message) == advised == with_project_options(advised)
