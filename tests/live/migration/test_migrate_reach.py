"""`migrate` reaches what clients reach, or names the one thing that is missing."""

import os
import sys

import pytest

from tests.live.envoy import VERSIONS, envoy
from tests.live.harness import run
from tests.live.loopback import LOOPBACK, redis_server, sentinel_with_user, tls_server_without_name
from tests.live.twemproxy import twemproxy
from topologies import ExitCode


def plan(url, *options, **env):
    command = [sys.executable, "-m", "topologies.commands", "migrate", "plan", "--from", url, *options]
    return run(command, {**os.environ, **env}, 200)


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("count", [1, 2])
def test_envoy_is_called_a_proxy(version, count):
    with redis_server() as first, redis_server() as second, envoy(version, [first, second][:count]) as proxy:
        plan(f"redis://{LOOPBACK}:{proxy}").failed(ExitCode.MISSED).says("name a server behind it")


def test_twemproxy_is_called_a_proxy():
    with redis_server() as server, twemproxy(server) as proxy:
        plan(f"redis://{LOOPBACK}:{proxy}").failed(ExitCode.MISSED).says("name a server behind it")


def test_a_login_without_info_is_told_so():
    with redis_server("user default on nopass +@all -info") as server:
        plan(f"redis://{LOOPBACK}:{server}").failed(ExitCode.UNREACHABLE).says("refuses INFO")


def test_a_sentinel_has_a_user_of_its_own():
    passwords = {"REDIS_SOURCE_PASSWORD": "data", "REDIS_SENTINEL_PASSWORD": "watch"}
    with redis_server("requirepass data") as primary, sentinel_with_user(primary, "+sentinel|masters") as sentinel:
        url = f"redis://{LOOPBACK}:{sentinel}"
        plan(url, **passwords).failed(ExitCode.UNREACHABLE).says("REDIS_SENTINEL_USER")
        plan(url, **passwords, REDIS_SENTINEL_USER="watcher").ok().says(f"{LOOPBACK}:{primary}")


def test_a_certificate_without_a_name_works_with_the_advised_option(tmp_path):
    with tls_server_without_name(tmp_path) as port:
        source = (f"rediss://{LOOPBACK}:{port}", "--ca", str(tmp_path / "ca.pem"))
        plan(*source).failed(ExitCode.UNREACHABLE).says("--no-check-hostname")
        plan(*source, "--no-check-hostname").ok().says(f"{LOOPBACK}:{port}")
