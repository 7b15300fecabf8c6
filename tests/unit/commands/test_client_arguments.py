"""What `cli` reads from the arguments that it passes on to the client."""

import pytest

from topologies.commands._client_arguments import ClientArguments, uses_input
from topologies.commands.cli import require_whole_snapshot
from topologies.errors import UsageError


@pytest.mark.parametrize(
    "arguments", ["GET k", "SET k -x", "--raw -n 1 GET k", "-r 3 -i 0.1 PING", "--scan", "--scan --pattern -x", "--rdb -"]
)
def test_the_input_stays_with_the_calling_script(arguments):
    assert not uses_input(arguments.split(), terminal=False)


@pytest.mark.parametrize(
    "arguments", ["", "-n 1", "-r 3", "-x SET k", "-X tag SET tag v", "--pipe", "--cluster fix a:1", "--new a"]
)
def test_the_client_gets_the_input_that_it_may_need(arguments):
    assert uses_input(arguments.split(), terminal=False)


def require(arguments, is_own_client, reads_one_shard):
    given = ClientArguments.of(arguments.split())
    require_whole_snapshot("shop", given, is_own_client=is_own_client, reads_one_shard=reads_one_shard)


@pytest.mark.parametrize(
    ("arguments", "is_own_client", "reads_one_shard"),
    [
        ("--rdb nightly.rdb", False, False),
        ("-t 5 --functions-rdb code.rdb", False, False),
        ("--cluster backup 127.0.0.1:6379 out", False, False),
        ("--rdb -", False, True),
        ("--rdb nightly.rdb", True, True),
    ],
)
def test_a_snapshot_that_would_not_arrive_whole_is_refused(arguments, is_own_client, reads_one_shard):
    with pytest.raises(UsageError, match="backup export shop-rdb --stack shop"):
        require(arguments, is_own_client, reads_one_shard)


@pytest.mark.parametrize(
    ("arguments", "is_own_client", "reads_one_shard"),
    [("--rdb -", False, False), ("--rdb a", True, False), ("--functions-rdb -", False, True), ("SET --rdb a", False, True)],
)
def test_other_arguments_are_passed_on(arguments, is_own_client, reads_one_shard):
    require(arguments, is_own_client, reads_one_shard)
