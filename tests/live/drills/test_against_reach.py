"""Where a stock client connects and writes, `drill against` runs, or names the one thing that is missing."""

import json
import os
import sys
from contextlib import ExitStack

import pytest

from tests.live.envoy import VERSIONS, envoy
from tests.live.harness import run
from tests.live.loopback import (
    LOOPBACK,
    cli,
    cluster,
    redis_program,
    redis_server,
    sentinel_with_user,
    tls_server_without_name,
    wait_for_output,
)
from tests.live.twemproxy import twemproxy
from topologies import ExitCode


def against(url, report, inject, *options, **env):
    words = [
        url,
        "--inject",
        inject,
        "--report",
        str(report),
        "--json",
        "--rate",
        "100",
        "--clients",
        "2",
        "--watch",
        "3",
        *options,
    ]
    return run([sys.executable, "-m", "topologies.commands", "drill", "against", *words], {**os.environ, **env}, 200)


def pause_of(*ports, options=""):
    """A fault that stops writes for a second."""
    return "; ".join(f"{redis_program('redis-cli')} {options} -p {port} client pause 1000 write" for port in ports)


def assert_measured(result):
    figures = json.loads(result.ok().output)["figures"]
    assert figures["writes refused"]["most"] > 0
    assert figures["lost"]["most"] == 0


def test_envoy_in_front_of_a_cluster_is_not_bypassed(tmp_path):
    with cluster() as ports, envoy("1.40", ports) as proxy:
        plan = against(f"redis://{LOOPBACK}:{proxy}", tmp_path, "true", "--dry-run").ok()
        assert str(ports[0]) not in plan.output
        assert "cluster" not in plan.output


def test_twemproxy_is_told_that_it_has_no_streams(tmp_path):
    with redis_server() as server, twemproxy(server) as proxy:
        against(f"redis://{LOOPBACK}:{proxy}", tmp_path, "true").failed(ExitCode.MISSED).says("has no streams")


WRITER = "~redis-topologies:drill:* +xadd +xrange +unlink"
CLUSTER_WRITER = f"{WRITER} +cluster|slots +command"
SHOP = {"REDIS_SOURCE_PASSWORD": "secret"}


def assert_refused_before_the_fault(url, folder, code, *words):
    against(url, folder / "report", f"touch {folder}/fault", **SHOP).failed(code).says(*words)
    assert not (folder / "fault").exists()


@pytest.mark.parametrize(
    ("line", "path", "words"),
    [
        ("", "/2", "'select'"),
        ('rename-command XRANGE ""', "", "has no streams"),
        ("maxmemory 1", "", "maxmemory"),
    ],
    ids=["another database", "no streams", "full"],
)
def test_the_one_thing_that_a_server_lacks_is_named(tmp_path, line, path, words):
    with redis_server("user shop on >secret ~* +@write +@read", line) as port:
        assert_refused_before_the_fault(f"redis://shop@{LOOPBACK}:{port}{path}", tmp_path, ExitCode.MISSED, words)


def test_keys_that_the_login_may_not_use_lead_to_the_prefix(tmp_path):
    with redis_server("user shop on >secret ~shop:* +@all") as port:
        assert_refused_before_the_fault(f"redis://shop@{LOOPBACK}:{port}", tmp_path, ExitCode.MISSED, "--prefix")


def test_a_replica_is_called_one(tmp_path):
    user = "user shop on >secret ~* +@all"
    with redis_server() as primary, redis_server(user, f"replicaof {LOOPBACK} {primary}") as port:
        wait_for_output(port, "master_link_status:up", "info", "replication")
        assert_refused_before_the_fault(f"redis://shop@{LOOPBACK}:{port}", tmp_path, ExitCode.MISSED, "is a replica")


@pytest.mark.timed
class TestMeasured:
    @pytest.mark.release
    @pytest.mark.parametrize("version", VERSIONS)
    def test_servers_behind_envoy_are_drilled(self, version, tmp_path):
        with ExitStack() as running:
            ports = [running.enter_context(redis_server()) for _ in range(2)]
            proxy = running.enter_context(envoy(version, ports))
            assert_measured(against(f"redis://{LOOPBACK}:{proxy}", tmp_path, pause_of(*ports)))

    def test_a_sentinel_has_a_user_of_its_own(self, tmp_path):
        passwords = {"REDIS_SOURCE_PASSWORD": "data", "REDIS_SENTINEL_PASSWORD": "watch"}
        login = {**passwords, "REDIS_SENTINEL_USER": "watcher"}
        with redis_server("requirepass data") as primary:
            with sentinel_with_user(primary, "+sentinel|masters") as sentinel:
                url = f"redis://{LOOPBACK}:{sentinel}"
                against(url, tmp_path, "true", **passwords).failed(ExitCode.UNREACHABLE).says("REDIS_SENTINEL_USER")
                assert_measured(against(url, tmp_path, pause_of(primary), **login, REDISCLI_AUTH="data"))
            with sentinel_with_user(primary, "+sentinel|get-master-addr-by-name") as sentinel:
                against(f"redis://{LOOPBACK}:{sentinel}", tmp_path, "true", **login).failed(ExitCode.UNREACHABLE).says("masters")
            against(f"redis://{LOOPBACK}:{primary}", tmp_path, "true", "--dry-run", **login).ok()

    def test_a_certificate_without_a_name_works_with_the_advised_option(self, tmp_path):
        with tls_server_without_name(tmp_path) as port:
            url, ca = f"rediss://{LOOPBACK}:{port}", str(tmp_path / "ca.pem")
            report, inject = tmp_path / "report", pause_of(port, options=f"--tls --cacert {ca}")
            against(url, report, inject).failed(ExitCode.UNREACHABLE).says("name that CA with --ca")
            against(url, report, inject, "--ca", ca).failed(ExitCode.UNREACHABLE).says("--no-check-hostname")
            assert_measured(against(url, report, inject, "--ca", ca, "--no-check-hostname"))

    def test_a_cluster_needs_the_documented_rights_and_each_missing_one_is_named(self, tmp_path):
        with cluster(f"user shop on >secret {CLUSTER_WRITER}") as ports:
            url = f"redis://shop@{LOOPBACK}:{ports[0]}"
            assert_measured(against(url, tmp_path / "report", pause_of(*ports), **SHOP))
            for command in ("xadd", "xrange", "unlink", "command", "cluster|slots"):
                for port in ports:
                    cli(port, "acl", "setuser", "shop", *CLUSTER_WRITER.split(), f"-{command}")
                code = ExitCode.UNREACHABLE if command == "cluster|slots" else ExitCode.MISSED
                assert_refused_before_the_fault(url, tmp_path, code, f"'{command}'")
            assert [cli(port, "dbsize") for port in ports] == ["0", "0"]
