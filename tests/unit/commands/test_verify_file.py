"""What `verify FILE` refuses before it starts a container, and what a CI service then sees."""

from xml.etree import ElementTree

import pytest

from topologies.commands import verify
from topologies.commands._command import exit_code
from topologies.errors import ExitCode
from topologies.throwaway.isolation import left_out


@pytest.fixture(autouse=True)
def without_docker(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none.sock")
    (tmp_path / "shop.yaml").write_text("topology: sentinel\n")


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
