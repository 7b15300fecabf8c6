"""A restore stops nodes to exchange their files, and `up` starts stopped nodes: they never run together."""

from pathlib import Path

import pytest
from topologies.stack.restore_lock import restoring

from tests.unit.pulumi_cli.test_processes import backend, write_lock  # noqa: F401 - a fixture
from topologies.errors import Busy
from topologies.stack import pulumi
from topologies.stack.lock import RESTORE, alone, require_none


@pytest.mark.usefixtures("backend")
def test_up_that_began_while_a_backup_was_read_keeps_the_restore_from_stopping_nodes() -> None:
    with alone("shop", pulumi.UPDATE):
        with pytest.raises(Busy, match="another update of stack shop is running"), restoring("shop"):
            pytest.fail("both run")
        with restoring("shop", within_up=True), pytest.raises(Busy):
            require_none("shop", RESTORE)
    with restoring("shop"):
        pass


def test_a_plain_pulumi_up_counts_too(backend: Path) -> None:  # noqa: F811
    write_lock(backend, 1, "some-other-machine")
    with pytest.raises(Busy, match="a Pulumi on another machine changes stack shop"), restoring("shop"):
        pytest.fail("both run")
    require_none("shop", RESTORE)
