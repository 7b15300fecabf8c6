"""Nothing fails over in this topology, so a new primary proves that the old one handed over."""

import json

from tests.live.faults import roles
from tests.live.harness import ROOT
from tests.live.ledger import Load, lost
from tests.smoke.checks import HANG_SECONDS, assert_verified
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace

TOPOLOGY = "replication"
SETTINGS = {}


def test_it_verifies(stack):
    assert_verified(stack)


def test_a_second_up_changes_nothing(stack):
    stack.up("--expect-no-changes").ok()


def test_the_state_file_reads_as_pulumi_prints_it(stack, monkeypatch):
    def printed(*arguments):
        return json.loads(stack.pulumi("stack", *arguments, "--show-secrets", "--stack", stack.name).ok().output)

    expected = printed("export"), printed("output", "--json")
    monkeypatch.setattr(Workspace, "run", None)
    home = PulumiStack(stack.name, Workspace(ROOT, stack.env))
    assert (home.state, home.outputs) == expected


def test_a_primary_hands_over_on_sigterm_and_no_acknowledged_write_is_lost(stack):
    access = stack.access()
    (old,) = (name for name, role in roles(access).items() if role == "primary")
    with Load(access, "stopping", writers=2, pause=0.01) as load:
        load.wait_for(100, HANG_SECONDS)
        stack.container(old).stop()
        assert "primary" in roles(access).values(), stack.container(old).logs(tail=20).decode()
        stack.container(old).start()
        stack.wait_healthy(access, HANG_SECONDS)
    assert roles(access)[old] == "replica"
    assert lost(access, load.ledger) == []
    stack.script("switchover", "--to", old).ok()
