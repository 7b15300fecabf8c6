"""`down --data delete` neither deletes a volume without the stack's labels nor reports success while one is left."""

import os
import shlex

import pytest

from tests.advice_reader import commands_in
from tests.live.harness import engine, run, throw_away_stack
from topologies.errors import ExitCode


@pytest.mark.full
def test_the_advice_deletes_the_volume_that_is_left(tmp_path, pytestconfig):
    with throw_away_stack("unlabelled", {"topology": "replication", "replicas": 1}, tmp_path, pytestconfig) as stack:
        volume = engine().volumes.create(f"redis-{stack.name}-node-2-data").name
        stack.script("up").ok()
        stack.script("down").ok().says(f"kept the volumes redis-{stack.name}-node-1-data, {volume};")

        left = stack.script("down", "--data", "delete").failed(ExitCode.MISSED)
        assert stack.leftovers() == [volume]
        (advice,) = commands_in(left.errors)
        run(shlex.split(advice), os.environ).ok()
        stack.script("down", "--data", "delete").ok().says("no data volume")
