"""The installed package says what has happened, has one spelling for each idea, and prints the fast URL."""

import json
import re

import pytest
import redis
import yaml

from tests.live.harness import engine, fresh_name
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.live.plain_source import plain_source
from tests.live.programs import remove_components
from topologies.errors import ExitCode

COMMAND = "redis-topologies"
NOISE = ("unhandled", "tries again", "update failed", "Traceback", "RuntimeError", "[redis-topologies]", "stops here", "error:")
PASSWORD = "the p@ss:word"


@pytest.fixture(scope="module")
def user(installation):
    return new_user(installation, wheel_of(installation))


@pytest.fixture(scope="module")
def stack(user):
    """The only copy of its one key is in memory."""
    name = fresh_name("says")
    (user.folder / f"{name}.yaml").write_text("topology: standalone\npersistence: none\n")
    give_to_user(user.folder)
    try:
        user.run(COMMAND, "up", f"{name}.yaml")
        user.run(COMMAND, "cli", "SET", "order", "1")
        yield name
    finally:
        remove_components(name)


@pytest.mark.parametrize(
    ("setting", "code", "reason"),
    [
        pytest.param("tls=required", ExitCode.INVALID, "use tls: preferred first", id="program"),
        pytest.param("limits.processes=999", ExitCode.INVALID, "would lose its 1 key", id="replacement"),
        pytest.param("parameters.io-threads=2", ExitCode.MISSED, "would lose its 1 key", id="provider"),
    ],
)
def test_a_refusal_is_told_once_without_pulumi_s_remarks(user, stack, setting, code, reason):
    refused = user.attempt(COMMAND, "up", "--stack", stack, "--set", setting)
    text = refused.stdout + refused.stderr
    assert (refused.returncode, text.count(reason)) == (code, 1) and reason in refused.stderr, text
    assert not [words for words in NOISE if words in text], text
    user.run(*re.search(r"`(redis-topologies up [^`]*--unset [^`]+)`", refused.stderr)[1].split())
    assert user.run(COMMAND, "cli", "GET", "order") == "1\n"


def test_the_printed_url_leads_past_the_proxy_and_the_published_one_still_works(user, stack):
    fast, published = (user.run(COMMAND, "connection", "--url", *more).strip() for more in ((), ("--published",)))
    (network,) = engine().containers.get(f"redis-{stack}-node-1").attrs["NetworkSettings"]["Networks"].values()
    assert f"@{network['IPAddress']}:" in fast and "@127.0.0.1:" in published
    for url in (fast, published):
        with redis.Redis.from_url(url) as client:
            assert client.get("order") == b"1"


def test_an_ordinary_restart_logs_nothing_about_earlier_settings(user, stack):
    user.run(COMMAND, "up", "--set", "persistence.policy=aof")
    user.run(COMMAND, "cli", "SAVE")  # as a full sync does, this leaves a snapshot beside the log
    engine().containers.get(f"redis-{stack}-node-1").restart()
    user.run(COMMAND, "up")
    assert "earlier settings" not in user.run(COMMAND, "logs", "node-1")
    assert user.run(COMMAND, "cli", "GET", "order") == "1\n"
    user.run(COMMAND, "up", "--unset", "persistence.policy")


def test_status_does_not_blame_clients_for_the_passwords_that_verify_tries(user, stack):
    old = user.run(COMMAND, "connection", "--url").strip()
    user.run(COMMAND, "rotate", "passwords", "--user", "app", "--grace", "0s")

    def blame():
        return [hint for hint in json.loads(user.run(COMMAND, "status", "--json"))["hints"] if "try a wrong one" in hint]

    user.run(COMMAND, "verify", "--stack", stack)
    assert blame() == []
    with pytest.raises(redis.AuthenticationError), redis.Redis.from_url(old) as client:
        client.ping()
    assert blame() != []


@pytest.mark.parametrize("image", ["redis-8.0", "valkey-9.1"])
def test_migrate_names_disabled_commands_and_more_memory_and_keeps_the_password(user, image):
    (file := user.folder / "password").write_text(f"{PASSWORD}\n")
    give_to_user(user.folder)
    hardened = ("--maxmemory", "64mb", "--rename-command", "FLUSHALL", "", "--rename-command", "KEYS", "hidden")
    with plain_source(*hardened, image=image, password=PASSWORD) as source:
        done = user.attempt(COMMAND, "migrate", "plan", "--from", source.url, "--password-file", str(file), "--keep-password")
    said = " ".join(done.stderr.split())
    assert done.returncode == 0, said
    assert "disabled or renamed FLUSHALL, KEYS;" in said and "app may run KEYS in the stack" in said
    assert "maxmemory is raised from 64mb" in said
    spec = yaml.safe_load(done.stdout)
    assert (spec["passwords"], spec["password_only_login"]) == ({"app": {"file": str(file)}}, True)
    assert PASSWORD not in done.stdout + done.stderr


def test_help_tells_similar_commands_apart(user):
    assert "--yes" in user.run(COMMAND, "up", "--help")
    for group in (("check", "verify", "drift", "doctor"), ("repair", "recover")):
        for command in group:
            page = user.run(COMMAND, command, "--help")
            assert [other for other in group if other not in page] == [], page


def test_a_renamed_spec_is_noticed_and_its_stack_goes_on(user, stack):
    other = fresh_name("says")
    (user.folder / f"{stack}.yaml").rename(user.folder / f"{other}.yaml")
    try:
        told = user.attempt(COMMAND, "up", f"{other}.yaml", "--dry-run").stderr
        assert f"the spec of stack {stack}" in told and f"a second, empty stack, {other}" in told, told
        user.run(*re.search(r"`(redis-topologies up [^`]+)`", told)[1].split())
        again = user.attempt(COMMAND, "up", f"{other}.yaml")
        assert again.returncode == 0 and "second" not in again.stderr, again
        assert user.run(COMMAND, "cli", "GET", "order") == "1\n"
    finally:
        remove_components(other)
        (user.folder / f"{other}.yaml").rename(user.folder / f"{stack}.yaml")
    user.run(COMMAND, "up", f"{stack}.yaml", "--stack", stack)
