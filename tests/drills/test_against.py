"""`drill against` on plain servers. Its count of lost writes is compared with what MONITOR showed on the servers."""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from tests.drills.plain_servers import cluster_setup, docker, plain_site, proxy_to, sentinel_setup
from tests.live.harness import ROOT, run
from tests.waiting import wait_until
from topologies import ExitCode, ToolkitError, open_redis
from topologies.drills.faults.containers import HELPER_IMAGE
from topologies.drills.report import journal as journals

LIGHT = ("--rate", "200", "--clients", "4")
WITHOUT_DOCKER = {"DOCKER_HOST": "unix:///nonexistent"}
"""For the drill itself. Its commands get the engine back."""
CLIENT_COMMANDS = {
    "xadd",
    "xrange",
    "unlink",
    "exists",
    "ping",
    "info",
    "client",
    "cluster",
    "command",
    "select",
    "dbsize",
    "hello",
}


def command_line(url, report, inject, *options):
    engine = f"export DOCKER_HOST={shlex.quote(os.environ.get('DOCKER_HOST', ''))}; "
    options = [engine + word if before == "--heal" else word for before, word in zip(("", *options), options, strict=False)]
    words = [url, "--inject", engine + inject, "--report", str(report), "--json", *LIGHT, *options]
    return [sys.executable, "-m", "topologies.commands", "drill", "against", *words]


def against(url, report, inject, *options, **env):
    result = run(command_line(url, report, inject, *options), {**os.environ, **WITHOUT_DOCKER, **env}, 200)
    print(result.errors)
    return result


def figure(result, name):
    return json.loads(result.output)["figures"][name]["most"]


@pytest.fixture
def site():
    with plain_site() as made:
        yield made


def monitor(machine, port=6379):
    """Start MONITOR, and return a function that reads the commands that the server has executed."""
    docker("exec", "-d", machine.name, "sh", "-c", f"redis-cli -p {port} monitor > /tmp/{port}.monitor")
    machine.wait_for(f"cat /tmp/{port}.monitor", "OK")
    return lambda: [re.findall(r'"([^"]*)"', line) for line in machine.run(f"cat /tmp/{port}.monitor").splitlines()[1:]]


def assert_calibrated(result, old_primary, new_primary):
    """The writes that only the old primary has executed are the lost ones, and some whose outcome no client knows."""

    def writes(commands):
        return {(words[1], words[2]) for words in commands if words and words[0].lower() == "xadd"}

    assert writes(old_primary())
    only_there = len(writes(old_primary()) - writes(new_primary()))
    print(f"MONITOR: {only_there}; drill: {figure(result, 'lost')} lost, {figure(result, 'unknown')} unknown")
    assert figure(result, "lost") <= only_there <= figure(result, "lost") + figure(result, "unknown")


@pytest.mark.release
def test_sentinel_failover_loses_writes(site, tmp_path):
    primary, replica, sentinel = sentinel_setup(site)
    monitors = monitor(primary), monitor(replica)
    inject = sentinel.command("redis-cli -p 26379 sentinel failover main")
    result = against(f"redis://{sentinel.ip}:26379", tmp_path, inject, "--max-loss", "0").failed(ExitCode.MISSED)
    assert figure(result, "lost") > 0
    assert_calibrated(result, *monitors)
    assert replica.run("redis-cli dbsize") == "0"


def test_an_isolated_primary_loses_writes(site, tmp_path):
    primary, replica, sentinel = sentinel_setup(site)
    monitors = monitor(primary), monitor(replica)
    helper = f"docker run --rm --user 0 --cap-add NET_ADMIN --network container:{primary.name} --entrypoint sh {HELPER_IMAGE} -c"
    peers = f"{replica.ip},{sentinel.ip}"
    inject = f"{helper} 'iptables -A INPUT -s {peers} -j DROP; iptables -A OUTPUT -d {peers} -j DROP'"
    result = against(f"redis://{sentinel.ip}:26379/main", tmp_path, inject, "--heal", f"{helper} 'iptables -F'").ok()
    assert figure(result, "lost") > 0
    assert_calibrated(result, *monitors)


def test_cluster_failover_loses_nothing_and_the_drill_sends_only_what_clients_send(site, tmp_path):
    machine = cluster_setup(site)
    monitors = monitor(machine, 7000), monitor(machine, 7003)
    bystander = monitor(machine, 7001)
    machine.run("redis-cli -c -p 7000 set mine kept")
    inject = machine.command("redis-cli -p 7003 cluster failover")
    result = against(f"redis://{machine.ip}:7001", tmp_path, inject, "--max-loss", "0").ok()
    assert figure(result, "lost") == 0
    assert_calibrated(result, *monitors)
    assert {words[0].lower() for words in bystander()} - {"set"} <= CLIENT_COMMANDS
    assert machine.run("for port in 7001 7002 7003; do redis-cli -p $port keys '*'; done").split() == ["mine"]


def test_a_dead_primary_of_a_cluster_is_measured_through_its_own_address(site, tmp_path):
    machine = cluster_setup(site)
    inject, heal = machine.command("kill -9 $(cat /tmp/7000.pid)"), machine.command("redis-server /tmp/7000.conf")
    result = against(f"redis://{machine.ip}:7000", tmp_path, inject, "--heal", heal).ok()
    assert figure(result, "writes refused") > 2


def test_a_restricted_login_behind_a_proxy_hides_what_it_hides(site, tmp_path):
    server = site.machine()
    rules = "user shop on >hunter2 ~shop:* +xadd +xrange +unlink +ping"
    server.start_server(6379, "appendonly yes", "appendfsync always", "user default off", rules)
    url = f"redis://shop@{proxy_to(site, server, 6379).ip}"
    inject = server.command("kill -9 $(cat /tmp/6379.pid); sleep 1; : hunter2")
    heal = server.command("redis-server /tmp/6379.conf")
    login = {"REDIS_SOURCE_PASSWORD": "hunter2"}

    against(url, tmp_path, inject).failed(ExitCode.UNREACHABLE).says("REDIS_SOURCE_PASSWORD")
    against(url, tmp_path, inject, **login).failed(ExitCode.MISSED).says("--prefix")
    options = ("--prefix", "shop:drill", "--max-loss", "0", "--timeout", "5", "--heal", heal)
    result = against(url, tmp_path, f"{inject}; {heal}", *options[:-2], **login).ok()
    assert figure(result, "writes refused") >= 1
    assert "two primaries" not in json.loads(result.output)["figures"]
    assert "hunter2" not in result.text + "".join(file.read_text() for file in tmp_path.iterdir())

    # A server that comes back empty looks like one that has evicted the keys.
    emptying = server.command("kill -9 $(cat /tmp/6379.pid); rm -r /tmp/appendonlydir")
    assert figure(against(url, tmp_path, emptying, *options, **login).failed(ExitCode.UNKNOWN), "lost") == 0


def test_evicted_keys_are_not_lost_and_deleted_ones_are(site, tmp_path):
    server = site.machine()
    server.start_server(6379, "maxmemory 50mb", "maxmemory-policy allkeys-lru")
    options = ("--max-loss", "0", "--timeout", "2")
    against(f"redis://{server.ip}", tmp_path, server.command("redis-cli flushall"), *options).failed(ExitCode.MISSED)
    evict = server.command("redis-cli config set maxmemory 1; sleep 0.5; redis-cli config set maxmemory 50mb")
    assert figure(against(f"redis://{server.ip}", tmp_path, evict, *options).failed(ExitCode.UNKNOWN), "lost") == 0


@pytest.mark.parametrize(
    ("inject", "heal", "code"),
    [("true", "true", ExitCode.UNKNOWN), ("false", "true", ExitCode.UNKNOWN), ("true", "false", ExitCode.BROKEN)],
    ids=["no effect", "the fault fails", "the heal fails"],
)
def test_commands_that_do_not_work_prove_nothing(site, tmp_path, inject, heal, code):
    server = site.machine()
    server.start_server(6379)
    options = ("--heal", f"echo ran >> {tmp_path}/healed; {heal}", "--timeout", "2")
    against(f"redis://{server.ip}/3", tmp_path / "report", inject, *options).failed(code)
    assert (tmp_path / "healed").read_text() == "ran\n"
    assert server.run("redis-cli info keyspace") == "# Keyspace"


def test_a_dry_run_and_a_refusal_write_nothing_and_run_no_command(site, tmp_path):
    primary, replica = site.machine(), site.machine()
    primary.start_server(6379)
    replica.start_server(6379, f"replicaof {primary.ip} 6379")
    commands = (f"touch {tmp_path}/ran", "--heal", f"touch {tmp_path}/ran")
    assert json.loads(against(f"redis://{primary.ip}", tmp_path, *commands, "--dry-run").ok().output)["plan"]
    against(f"redis://{replica.ip}", tmp_path, *commands).failed(ExitCode.MISSED)
    against(f"redis://{primary.ip}:6380", tmp_path, *commands).failed(ExitCode.UNREACHABLE)
    against(f"redis://{primary.ip}/main", tmp_path, *commands).failed(ExitCode.USAGE)
    against(f"redis://:secret@{primary.ip}", tmp_path, *commands).failed(ExitCode.USAGE)
    assert list(tmp_path.iterdir()) == []
    assert "xadd" not in primary.run("redis-cli info commandstats")


def test_a_script_that_runs_too_long_stops_writing(site, tmp_path, monkeypatch):
    server = site.machine()
    server.start_server(6379)
    monkeypatch.setattr("topologies.drills.external.target.MOST_WRITES", 400)
    redis = open_redis(server.ip)
    with pytest.raises(ToolkitError), redis.under_load(report=tmp_path, rate=100, clients=2, timeout_seconds=3) as drill:
        server.wait_for("redis-cli info commandstats", "cmdstat_xadd:calls=402,")  # the trial writes once for each client
    assert drill.report.result == "broken"
    assert "cmdstat_xadd:calls=402," in server.run("redis-cli info commandstats")
    assert server.run("redis-cli dbsize") == "0"


def test_two_drills_never_share_a_report(site, tmp_path):
    server = site.machine()
    server.start_server(6379)
    with open_redis(server.ip).under_load(report=tmp_path, rate=100, clients=2, watch_seconds=0) as drill:
        against(f"redis://{server.ip}", tmp_path, f"touch {tmp_path}/ran").failed(ExitCode.BUSY)
        server.run("redis-cli client pause 1000 write; sleep 1")
    assert drill.report.result == "met", drill.report.summary
    assert not (tmp_path / "ran").exists()


def test_a_failed_assertion_is_a_missed_check_of_a_complete_drill(site, tmp_path):
    server = site.machine()
    server.start_server(6379)
    redis = open_redis(server.ip)
    with pytest.raises(AssertionError, match="mine"), redis.under_load(report=tmp_path, rate=100, watch_seconds=0) as drill:
        redis.inject(server.command("redis-cli client pause 1000 write; sleep 1"))
        raise AssertionError("mine")
    assert (drill.report.result, drill.report.figures["lost"]) == ("missed", (0,))
    assert journals.load(tmp_path).problems == ()


def test_no_file_of_the_current_folder_is_imported(site, tmp_path, monkeypatch):
    server = site.machine()
    server.start_server(6379)
    (tmp_path / "redis.py").write_text("open('imported', 'w')")
    monkeypatch.chdir(tmp_path)
    with open_redis(server.ip).under_load(rate=100, watch_seconds=0) as drill:
        pass
    assert drill.report.figures["acknowledged"][0] > 0
    assert not (tmp_path / "imported").exists()


@contextmanager
def frozen_by_a_drill(server, folder):
    inject = f"{server.command('kill -STOP $(cat /tmp/6379.pid)')}; touch {folder}/frozen"
    heal = server.command("kill -CONT $(cat /tmp/6379.pid)")
    command = command_line(f"redis://{server.ip}", folder / "report", inject, "--heal", heal)
    with subprocess.Popen(command, cwd=ROOT, start_new_session=True) as process:
        wait_until("the fault", lambda: "" if (folder / "frozen").exists() else "not yet", 60)
        yield process


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL], ids=lambda number: number.name)
def test_the_heal_runs_and_the_keys_go_whatever_ends_the_drill(site, tmp_path, number):
    server = site.machine()
    server.start_server(6379)
    with frozen_by_a_drill(server, tmp_path) as process:
        os.killpg(process.pid, number)
    server.wait_for("timeout 1 redis-cli dbsize | sed 's/.*/<&>/'", "<0>")
    if number == signal.SIGINT:
        assert process.returncode == ExitCode.INTERRUPTED
        assert journals.load(tmp_path / "report").result == "interrupted"


RESOLVER = """
import pathlib, socket
real = socket.getaddrinfo
record = pathlib.Path(__file__).with_name("record")
socket.getaddrinfo = lambda host, *rest, **options: real(record.read_text() if host == "cache.test" else host, *rest, **options)
"""


def test_a_failover_by_dns_is_followed(site, tmp_path):
    """As at a managed service, the former primary keeps its connections open and answers READONLY."""
    old, new = site.machine(), site.machine()
    old.start_server(6379)
    new.start_server(6379, f"replicaof {old.ip} 6379")
    old.wait_for("redis-cli info replication", "state=online")
    (tmp_path / "sitecustomize.py").write_text(RESOLVER)
    (tmp_path / "record").write_text(old.ip)
    inject = (
        f"{old.command('redis-cli failover')}; sleep 2; printf {new.ip} > {tmp_path}/new; mv {tmp_path}/new {tmp_path}/record"
    )
    path = os.pathsep.join([str(tmp_path), os.environ.get("PYTHONPATH", "")])
    result = against("redis://cache.test", tmp_path / "report", inject, "--max-loss", "0", "--watch", "2", PYTHONPATH=path).ok()
    assert figure(result, "writes refused") >= 1


def test_a_script_drills_sentinel_with_tls_client_certificates_and_two_passwords(site, tmp_path, monkeypatch):
    data, sentinel = site.machine(), site.machine()
    subject = ("-subj", "/CN=plain", "-addext", f"subjectAltName=IP:{sentinel.ip}")  # not valid for the data nodes
    files = ("-keyout", tmp_path / "key.pem", "-out", tmp_path / "cert.pem")
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *subject, *files], check=True, capture_output=True
    )
    for machine in (data, sentinel):
        for name in ("key.pem", "cert.pem"):
            machine.write(name, (tmp_path / name).read_text())
    tls = ("port 0", "tls-cert-file /tmp/cert.pem", "tls-key-file /tmp/key.pem", "tls-ca-cert-file /tmp/cert.pem")
    tls += ("tls-replication yes",)
    cli = "redis-cli --tls --cert /tmp/cert.pem --key /tmp/key.pem --cacert /tmp/cert.pem"
    data.start_server(6379, *tls, "tls-port 6379", "requirepass data", "masterauth data")
    data.start_server(6380, *tls, "tls-port 6380", "requirepass data", "masterauth data", f"replicaof {data.ip} 6379")
    data.wait_for(f"{cli} -a data info replication", "state=online")
    watch = (
        f"sentinel monitor main {data.ip} 6379 1",
        "sentinel auth-pass main data",
        "sentinel down-after-milliseconds main 2000",
    )
    sentinel.start_server(26379, *tls, "tls-port 26379", "requirepass watch", *watch, sentinel=True)
    sentinel.wait_for(f"{cli} -p 26379 -a watch sentinel replicas main", "master-link-status\nok")

    monkeypatch.setenv("REDIS_SENTINEL_PASSWORD", "watch")
    pem = {"ca": tmp_path / "cert.pem", "cert": tmp_path / "cert.pem", "key": tmp_path / "key.pem"}
    redis = open_redis(f"rediss://:data@{sentinel.ip}:26379", **pem)
    with redis.under_load(report=tmp_path / "report", rate=100, clients=2, timeout_seconds=15, progress=print) as drill:
        data.run("kill -9 $(cat /tmp/6379.pid); sleep 5; redis-server /tmp/6379.conf")
    assert drill.report.result == "met", drill.report.summary
    assert drill.report.figures["writes refused"][0] > 1
