"""`run`, `demo` and `drill run --with`, as their users type them."""

import json
import os
import sys

import pytest

from tests.live.harness import run
from tests.live.sandboxes import running_stack
from topologies.testing.specs import sandbox_spec

PROGRAM = [sys.executable, "-m", "topologies.commands"]
APPLICATION = """
import os, sys, time, redis
from redis.backoff import ConstantBackoff
from redis.retry import Retry

print("connecting to", os.environ["REDIS_URL"], "<b>", flush=True)
client = redis.Redis.from_url(os.environ["REDIS_URL"], socket_timeout=1, retry=Retry(ConstantBackoff(0.2), int(sys.argv[1])))
server = client.info()["run_id"]
while client.get("cart") or client.info()["run_id"] == server:
    time.sleep(0.05)
print("another server answers")
"""
"""A client script that exits after the fault; its argument is the number of retries."""


@pytest.fixture(scope="module")
def application(tmp_path_factory):
    file = tmp_path_factory.mktemp("application") / "application.py"
    file.write_text(APPLICATION)
    return [sys.executable, str(file)]


@pytest.mark.release
def test_run_sets_the_variables_and_passes_the_exit_code_on(tmp_path):
    (tmp_path / "shop.yaml").write_text("topology: standalone\ntls: required\nmemory: {maxmemory: 64gb}\n")
    script = 'echo "${REDIS_URL%%:*}"; head -n 1 "$REDIS_CA_FILE"; printf %s "$REDIS_SENTINELS"; exit 7'
    env = {**os.environ, "REDIS_SENTINELS": "production.example:26379"}
    result = run([*PROGRAM, "run", str(tmp_path / "shop.yaml"), "--", "sh", "-c", script], env).failed(7)
    assert result.output == "rediss\n-----BEGIN CERTIFICATE-----\n"


@pytest.mark.parametrize(("retries", "code"), [("0", 1), ("100", 0)], ids=["naive", "patient"])
@pytest.mark.release
def test_run_injects_the_fault_while_the_command_runs(application, retries, code):
    result = run([*PROGRAM, "run", "standalone", "--fault", "crash-primary", "--", *application, retries], os.environ)
    assert result.says("crash-primary: SIGKILL").code == code, result.told()


@pytest.mark.parametrize(
    "arguments",
    ["--fault crash-primary -- true", "--fault isolate-primary --after 0 -- sleep 0.05"],
    ids=["before it begins", "while it is prepared"],
)
def test_a_command_that_ends_before_the_fault_has_not_passed(arguments):
    run([*PROGRAM, "run", "standalone", *arguments.split()], os.environ).failed(20).says("proves nothing")


@pytest.mark.parametrize(("script", "code"), [("kill -KILL $$", 137), ("kill -TERM $PPID; exec sleep 600", 130)])
def test_a_signal_to_the_command_or_to_run_ends_both(script, code):
    run([*PROGRAM, "run", "standalone", "--", "sh", "-c", script], os.environ).failed(code)


@pytest.mark.timed
def test_the_demo_reports_a_crash_under_load(tmp_path):
    result = run([*PROGRAM, "demo", "--json", "--report", str(tmp_path)], os.environ)
    figures = json.loads(result.output)["figures"]
    assert figures["acknowledged"]["most"] > 0 < figures["writes refused"]["most"], result.told()
    assert "Crash of a primary" in (tmp_path / "report.html").read_text()


@pytest.mark.timed
@pytest.mark.parametrize(("retries", "verdict"), [("0", "false"), ("100", "true")], ids=["naive", "patient"])
def test_a_drill_shows_the_result_of_the_users_command_beside_the_ledger(application, tmp_path, retries, verdict):
    with running_stack("with", sandbox_spec("sentinel", {}), tmp_path) as stack:
        line, report = " ".join([*application, retries]), tmp_path / "report"
        arguments = ["crash-primary", "--with", line, "--with-warm-up", "4", "--no-up", "--json", "--report", str(report)]
        result = run([*PROGRAM, "drill", "run", *arguments], stack.env)
        password = stack.access().credentials.password("app")
    summary = json.loads(result.output)
    assert [command["verdict"] for command in summary["commands"]] == [verdict], result.told()
    assert verdict == "true" or (result.code, summary["result"]) == (10, "missed")
    assert summary["figures"]["acknowledged"]["most"] > 0
    assert "redis://app:***@" in (report / "command.log").read_text()
    assert ("&lt;b&gt;" if verdict == "true" else "redis.exceptions.") in (report / "report.html").read_text()
    assert not [file.name for file in report.iterdir() if password in file.read_text()]


@pytest.mark.timed
def test_a_drill_on_a_twin_needs_no_pulumi(tmp_path):
    spec = {"topology": "standalone", "persistence": {"aof": {"fsync": "always"}}}
    with running_stack("twin", spec, tmp_path) as stack:
        arguments = ["power-loss", "--no-up", "--json", "--report", str(tmp_path / "report")]
        result = run([*PROGRAM, "drill", "run", *arguments], stack.env).says(f"creating {stack.name}-twin-")
    figures = json.loads(result.output)["figures"]
    assert figures["acknowledged"]["most"] > 0 == figures["lost"]["most"], result.told()
