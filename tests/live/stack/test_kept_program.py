"""A stack in a user's own program keeps its passwords while it is down, and its data can be deleted then."""

import json
import secrets
import sys

import pytest

from tests.live.harness import ROOT, engine
from tests.live.programs import Program, own_backend, removed_at_the_end

PROGRAM = """
import pulumi
from topologies import Standalone

pulumi.export("credentials", Standalone("cache").credentials)
"""


@pytest.mark.parametrize("has_record", [True, False], ids=["by its record", "taken down by an earlier release"])
def test_data_is_deleted_also_when_the_stack_is_down_already(has_record, tmp_path):
    name = f"t{secrets.token_hex(2)}"
    runtime = {"name": "python", "options": {"virtualenv": sys.prefix}}
    (tmp_path / "Pulumi.yaml").write_text(json.dumps({"name": name, "runtime": runtime}))
    (tmp_path / "__main__.py").write_text(PROGRAM)
    program = Program(tmp_path, "dev", {**own_backend(tmp_path), "PYTHONPATH": str(ROOT)})
    down = (sys.executable, str(ROOT / "scripts/down.py"), "--project", str(tmp_path), "--skip-preview")

    def pulumi_json(*arguments):
        return json.loads(program.run("pulumi", "stack", *arguments, "--json"))

    def volumes():
        return engine().volumes.list(filters={"label": f"redis-topologies.stack={name}-dev-cache"})

    with removed_at_the_end([program], f"{name}-dev-cache"):
        program.init()
        program.up()
        if has_record:
            before = pulumi_json("output", "--show-secrets")
            program.run("pulumi", "destroy", "--yes", "--skip-preview")
            program.up()
            assert pulumi_json("output", "--show-secrets") == before
        assert f"down --data delete --project {tmp_path}" in program.run(*down)
        assert volumes()
        for tag in () if has_record else pulumi_json("tag", "ls"):
            program.run("pulumi", "stack", "tag", "rm", tag)
        assert "deleted the volumes" in program.run(*down, "--data", "delete")
        assert not volumes()
        assert not [tag for tag in pulumi_json("tag", "ls") or () if tag.startswith("redis-topologies:")]
