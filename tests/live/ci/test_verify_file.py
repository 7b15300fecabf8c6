"""`verify FILE` on each topology, and what it reports of a spec that does not keep its promise."""

import json
import os
import sys
from xml.etree import ElementTree

import pytest
import yaml

from tests.live.harness import build_image, run
from topologies.errors import ExitCode

pytestmark = pytest.mark.live

ENGINE = {"image": "redis-topologies/node:redis-8.0"}
ANY_TIME = {
    "unavailable": dict.fromkeys(("crash", "restart", "switchover"), "any"),
    "others_unavailable": "any",
    "redundancy": "any",
}


def verify(folder, spec, *drills, options=()):
    build_image("redis-8.0")
    (folder / "shop.yaml").write_text(yaml.safe_dump({"engine": ENGINE, "objectives": ANY_TIME, **spec}))
    arguments = [str(folder / "shop.yaml"), *(f"--drill={drill}" for drill in drills), "--report", str(folder), "--json"]
    return run([sys.executable, "-m", "topologies.commands", "verify", *arguments, *options], dict(os.environ))


def problems_in(folder):
    suite = ElementTree.parse(folder / "junit.xml").getroot()  # noqa: S314 - our own file
    return [problem.tag for case in suite for problem in case if problem.tag != "skipped"]


def skipped_in(folder):
    """The names of the skipped tests, up to the field that they are about."""
    suite = ElementTree.parse(folder / "junit.xml").getroot()  # noqa: S314 - our own file
    return [case.get("name").partition(" is ")[0] for case in suite if case.find("skipped") is not None]


@pytest.mark.parametrize(
    ("spec", "drill", "remarks"),
    [
        (
            {"topology": "replication", "password_only_login": True, "backup": {"schedule": "0 3 * * *"}},
            "switchover",
            ["not verified: backup"],
        ),
        ({"topology": "cluster", "shards": 4, "replicas": 0, "tls": "required"}, None, ["warning: replicas"]),
    ],
    ids=["replication", "cluster"],
)
def test_the_stack_is_that_of_the_spec(tmp_path, spec, drill, remarks):
    result = json.loads(verify(tmp_path, spec, *filter(None, [drill])).ok().output)
    assert result["left_out"] == [section for section in spec if section == "backup"]
    assert [summary["result"] for summary in result["drills"]] == (["met"] if drill else [])
    assert ("node-4-1" in {check["subject"] for check in result["checks"]}) == ("shards" in spec)
    assert problems_in(tmp_path / "verify") == []
    assert [name for name in skipped_in(tmp_path / "verify") if "objectives" not in name] == remarks  # of ANY_TIME


def test_a_missed_objective_and_a_refused_drill_are_in_the_reports(tmp_path):
    spec = {"topology": "replication", "replicas": 1, "objectives": {"unavailable": {"restart": 0.01}}}
    done = verify(tmp_path, spec, "crash-endpoint", "crash-restart").failed(ExitCode.MISSED)
    assert [summary["result"] for summary in json.loads(done.output)["drills"]] == ["refused", "missed"]
    assert problems_in(tmp_path / "verify") == []
    assert "failure" in problems_in(tmp_path / "crash-restart")
    assert problems_in(tmp_path / "crash-endpoint") == ["failure"]


def test_a_drill_file_is_judged_by_its_own_limit(tmp_path):
    drill = tmp_path / "Short Hang.yaml"
    drill.write_text("fault: {do: hang}\nhold_seconds: 3\nmax_downtime_seconds: 0.1")
    done = verify(tmp_path, {"topology": "standalone"}, drill).failed(ExitCode.MISSED)
    assert [(summary["drill"], summary["result"]) for summary in json.loads(done.output)["drills"]] == [("short-hang", "missed")]
    assert "failure" in problems_in(tmp_path / "short-hang")


def test_a_production_spec_is_fitted_to_a_small_engine(tmp_path):
    spec = {
        "topology": "replication",
        "replicas": 1,
        "endpoint": {},
        "memory": {"maxmemory": "16gb"},
        "persistence": "aof",
        "replication": {"backlog": "1gb", "replica_buffer": "2gb"},
        "limits": {"cpus": 1024, "files": 1_048_576, "clients": 500_000, "processes": 4_194_304},
    }
    result = json.loads(verify(tmp_path, spec, options=["--set=memory.maxmemory=256mb"]).ok().output)
    print(result["fitted"])
    fitted = [sentence.partition(" is ")[0] for sentence in result["fitted"]]
    assert fitted[:2] == ["replication.backlog", "limits.cpus"], "the others depend on this machine's engine"
    assert {f"not verified as declared: {field}" for field in fitted} <= set(skipped_in(tmp_path / "verify"))
