"""A restore of some keys, with the data of the real modules."""

import pytest

from tests.live.module_data import ModuleData
from tests.live.real_modules import modules_image
from tests.live.sandboxes import running_stack
from topologies.servers.application_client import application_client
from topologies.spec.modules.time_series import Links

pytestmark = [pytest.mark.live, pytest.mark.full]


def rules_of(stack, series):
    with application_client(stack.access(), protocol=2) as client:
        return [rule[0] for rule in Links.of(client.execute_command("TS.INFO", series)).rules]


def test_keys_of_modules_are_merged_back_with_their_rules_and_can_be_excluded(tmp_path):
    spec = {"topology": "replication", "replicas": 1, "engine": {"image": modules_image()}}
    with (
        running_stack("some", spec, tmp_path) as stack,
        application_client(stack.access(), "admin", protocol=2, decode_responses=True) as client,
    ):
        data = ModuleData()
        data.create(client)
        stack.script("backup", "create", "--no-digest").ok()
        others = ["seen", "present", "top", "counts", "quantiles", "suggestions"]
        client.delete(*client.keys("doc:*"), *client.keys("note:*"), *others, "raw:{0}", "avg:{1}", *client.keys("*:{2}"))

        series = ("--match", "raw:{0}", "--match", "avg:{1}")  # each without the other end of its rules
        stack.script("restore", "--merge", *series).ok().says("2 missing keys added, 0 identical, 0 different")
        assert (rules_of(stack, "raw:{0}"), rules_of(stack, "raw:{1}")) == ([b"sum:{0}", b"avg:{0}"], [b"sum:{1}", b"avg:{1}"])
        stack.script("restore", "--merge").ok().says("129 missing keys added", " 0 different")
        assert data.problems(client) == []

        for command in ("JSON.SET doc:1 $.step 0", "BF.ADD seen x", "TS.DEL raw:{4} 1 9", "CMS.INCRBY counts a 1"):
            client.execute_command(*command.split())
        stack.script("restore", "--merge", "--accept-loss").ok().says("0 missing keys added", " replaced")
        assert data.problems(client) == []

        client.flushall()
        stack.script("restore", "--merge", "--match", "doc:*", "--dry-run").ok().says("create these Search indexes again")
        stack.script("restore", "--exclude", "avg:*", "--exclude", "raw:{3}", "--exclude", "doc:1?").ok()
        assert (client.keys("avg:*"), rules_of(stack, "raw:{0}")) == ([], [b"sum:{0}"])
        assert client.execute_command("FT.SEARCH", "docs", "*", "LIMIT", 0, 0) == [50]
