"""What `verify FILE` refuses before it starts a container, and what a CI service then sees."""

from pathlib import Path
from xml.etree import ElementTree

import pytest

from topologies.commands import check, verify
from topologies.commands._command import exit_code
from topologies.errors import ExitCode
from topologies.throwaway.isolation import left_out
from topologies.throwaway.spec_file import read_spec_file
from topologies.util.byte_sizes import MIB


@pytest.fixture(autouse=True)
def without_docker(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none.sock")
    monkeypatch.delenv("REDIS_TOPOLOGIES_STRICT", raising=False)
    (tmp_path / "shop.yaml").write_text("topology: sentinel\n")


def outcome(spec, *arguments):
    """The exit code, and the problem in JUnit. An accepted spec gets as far as the missing Docker engine."""
    Path("shop.yaml").write_text(spec)
    code = exit_code(verify.main, ["shop.yaml", *arguments])
    ((problem,),) = ElementTree.parse("reports/shop/verify/junit.xml").getroot()  # noqa: S314 - our own file
    return code, f"{problem.tag}: {problem.text}"


@pytest.mark.parametrize(
    ("arguments", "code", "problem"),
    [
        (["--set", "sentinel.quorum=9"], ExitCode.INVALID, "failure"),
        (["--drill", "reshard"], ExitCode.USAGE, "error"),
        (["--drill", "rotate-passwords"], ExitCode.USAGE, "error"),
        (["--drill", "crash-primary"], ExitCode.UNREACHABLE, "error"),
    ],
)
def test_a_refused_spec_is_a_failure_and_a_failed_job_is_an_error(tmp_path, arguments, code, problem):
    assert exit_code(verify.main, ["shop.yaml", *arguments]) == code
    (case,) = ElementTree.parse(tmp_path / "reports/shop/verify/junit.xml").getroot()  # noqa: S314 - our own file
    assert [child.tag for child in case] == [problem]


def test_the_result_of_an_earlier_job_does_not_stay(tmp_path):
    earlier = tmp_path / "reports/crash-primary/junit.xml"
    earlier.parent.mkdir(parents=True)
    earlier.touch()
    assert exit_code(verify.main, ["shop.yaml", "--drill", "crash-primary", "--report", "reports"]) == ExitCode.UNREACHABLE
    assert not earlier.exists()


@pytest.mark.parametrize(
    "arguments", [["shop.yaml", "--stack", "shop"], ["--drill", "crash-primary"], ["shop.yaml", "--drill", "x"]]
)
def test_arguments_that_do_not_fit_are_refused(arguments):
    assert exit_code(verify.main, arguments) == ExitCode.USAGE


def test_every_part_that_is_left_out_is_named():
    spec = {"topology": "sentinel", "tls": {"mode": "required", "ca": "ca"}, "backup": {}, "memory": {"maxmemory": "1gb"}}
    assert left_out(spec) == ["tls.ca", "backup"]


OF_PRODUCTION = [
    "backup: {repository: 's3:https://backups.example/shop', ca: pki/only-in-production.pem}",
    "monitoring: {slack: SET_IN_PRODUCTION}",
    "monitoring: {pagerduty: {}}",
    "monitoring: {telegram: {chat_id: 1}}",
    "passwords: {app: {file: only-in-production}}",
]


@pytest.mark.parametrize(
    ("section", "field"),
    [
        ("backup: {schedule: '0 25 * * *'}", "backup.schedule"),
        ("backup: {retension: {daily: 30}}", "backup.retension"),
        ("backup: {point_in_time: true}\npersistence: rdb", "backup.point_in_time"),
        ("backup: {repository: 's3:https://backups.example/shop', ca: shop.yaml}", "backup.ca"),
        ("network: {address: 192.0.2.1}", "network.address"),
        ("hosts: {a: {docker: 'ssh://a.example'}}", "hosts"),
        ("monitoring: {slak: 'https://chat.example'}", "monitoring.slak"),
        ("monitoring: {telegram: {}}", "monitoring.telegram.chat_id"),
        ("passwords: {nobody: {env: PASSWORD}}", "passwords.nobody"),
        ("labels: {com.docker.compose.project: shop}", "labels"),
        ("data: {folder: disk}", "data.folder"),
    ],
)
def test_a_mistake_in_a_section_that_is_left_out_is_refused_as_by_check(section, field):
    code, problem = outcome(f"topology: sentinel\n{section}")
    assert code == exit_code(check.main, ["shop.yaml"]) == ExitCode.INVALID
    assert problem.startswith("failure") and field in problem


@pytest.mark.parametrize("section", OF_PRODUCTION)
def test_what_only_production_has_is_excused_and_hides_no_mistake(section):
    assert outcome(f"topology: sentinel\n{section}")[0] == ExitCode.UNREACHABLE
    code, problem = outcome(f"topology: sentinel\n{section}\nnetwork: {{address: 192.0.2.1}}")
    assert code == ExitCode.INVALID and "network.address" in problem and "line 3" in problem


@pytest.mark.parametrize(
    "spec",
    [
        "{topology: sentinel, replicas: 1, replication: {min_replicas_to_write: 1}}",
        "{topology: cluster, replicas: 0}",
        "{topology: sentinel, sentinel: {quorum: 1}, monitoring: {pagerduty: {}}}",
        "{topology: sentinel, backup: {rehearsal: '@weekly', schedule: never}}",
    ],
)
def test_a_warning_fails_only_in_strict_mode(spec, monkeypatch):
    assert outcome(spec)[0] == ExitCode.UNREACHABLE
    monkeypatch.setenv("REDIS_TOPOLOGIES_STRICT", "1")
    code, problem = outcome(spec)
    assert code == ExitCode.INVALID and problem.startswith("failure: REDIS_TOPOLOGIES_STRICT is set")


def test_a_lower_maxmemory_takes_the_backlog_along(tmp_path):
    file = tmp_path / "shop.yaml"
    file.write_text("{topology: sentinel, memory: {maxmemory: 8gb}, replication: {backlog: 1gb, replica_buffer: 1gb}}")
    spec = read_spec_file(file, {"memory.maxmemory": "256mb"}, tmp_path)
    assert (spec.data["replication"]["backlog"], spec.warnings) == (64 * MIB, ())
    assert spec.fitted == ("replication.backlog is 64mb in place of 1gb, to fit the lower memory.maxmemory",)
    assert read_spec_file(file, {"memory.maxmemory": "4gb"}, tmp_path).fitted == ()


def test_only_a_higher_maxmemory_cures_a_mistake_of_the_file():
    spec = "{topology: sentinel, memory: {maxmemory: 1gb}, replication: {backlog: 1gb}}"
    assert outcome(spec, "--set=memory.maxmemory=256mb")[0] == ExitCode.INVALID
    assert outcome(spec, "--set=memory.maxmemory=8gb")[0] == ExitCode.UNREACHABLE


def test_a_mistake_in_a_drill_file_is_a_failure():
    Path("mine.yaml").write_text("fault: {do: crsh}")
    code, problem = outcome("topology: sentinel", "--drill=mine.yaml")
    assert code == ExitCode.INVALID and problem.startswith("failure: mine.yaml is not a valid drill")


@pytest.mark.parametrize("file", ["verify.yaml", "crash-primary.yaml"])
def test_two_reports_never_share_a_folder(file):
    Path(file).write_text("fault: {do: crash}")
    assert outcome("topology: sentinel", "--drill=crash-primary", f"--drill={file}")[0] == ExitCode.USAGE


def test_a_time_zone_is_excused_only_on_a_machine_that_knows_none(monkeypatch):
    assert outcome("{topology: sentinel, backup: {time_zone: Europe/Berln}}")[0] == ExitCode.INVALID
    for module in ("spec.checks.backup", "throwaway.spec_file"):
        monkeypatch.setattr(f"topologies.{module}.known_time_zones", frozenset)
    assert outcome("{topology: sentinel, backup: {time_zone: Europe/Berlin}}")[0] == ExitCode.UNREACHABLE
