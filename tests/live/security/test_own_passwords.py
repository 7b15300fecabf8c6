"""Own passwords from the installed package, as docs/guide/passwords.md describes them."""

import json
import string
from dataclasses import replace
from pathlib import Path

import pytest
import redis

from tests.live.harness import engine, fresh_name
from tests.live.new_user import new_user, wheel_of
from tests.live.programs import Program, own_backend, remove_components, removed_at_the_end
from tests.waiting import wait_until

pytestmark = pytest.mark.live

FIRST = f" first-marker {string.punctuation} é密 "
SECOND = "second-marker:@/%41'$HOME"
REPORT = "report-marker with spaces"
REVOKED = "revoked the old password of app"
SPEC = """
topology: sentinel
replicas: 1
endpoint: {}
password_only_login: true
users: {report: "~* +@read +@connection"}
passwords: {app: {file: app.password}, report: {env: REPORT}}
"""
PROGRAM = """
import pulumi
from topologies import Standalone

first = Standalone("first", rotation={"grace": "0s"}, passwords={"app": {"config": "shop:password"}})
second = Standalone("second", passwords={"app": first.credentials.apply(lambda known: known["app"] + known["monitor"][:4])})
pulumi.export("urls", [stack.connection.apply(lambda to: to["host"]["url"]) for stack in (first, second)])
"""


def accepts(url, password, user="app"):
    address = url.rpartition("@")[2]
    with redis.Redis.from_url(f"redis://{address}", username=user, password=password, socket_timeout=30) as client:
        try:
            return client.ping()
        except redis.AuthenticationError:
            return False


def containers(stack):
    return engine().containers.list(all=True, filters={"label": f"redis-topologies.stack={stack}"})


def test_a_password_from_a_file_through_a_change_and_a_leak(installation):
    user, stack, printed = new_user(installation, wheel_of(installation)), fresh_name("own"), []
    user.env.pop("REPORT", None)  # make exports an empty variable of this name
    with_variable = replace(user, env={**user.env, "REPORT": REPORT})
    (user.folder / f"{stack}.yaml").write_text(SPEC)
    file = user.folder / "app.password"

    def run(*words, shell=user, code=0):
        done = shell.attempt("redis-topologies", *words)
        printed.append(done.stdout + done.stderr)
        assert done.returncode == code, printed[-1]
        return " ".join(printed[-1].split())

    try:
        assert "app.password, which cannot be read" in run("up", f"{stack}.yaml", shell=with_variable, code=65)
        assert containers(stack) == []

        file.write_text(f"{FIRST}\n", encoding="utf-8-sig")
        run("up", f"{stack}.yaml", shell=with_variable)
        url = user.run("redis-topologies", "connection", "--url").strip()
        opened = redis.Redis.from_url(url, single_connection_client=True)
        connection_id, ids = opened.client_id(), {one.id for one in containers(stack) if one.status == "running"}
        assert accepts(url, FIRST) and accepts(url, REPORT, "report")
        assert user.run("sh", "-c", 'eval "$(redis-topologies connection --env)"; printf %s "$REDIS_PASSWORD"') == FIRST

        file.write_text(SECOND)
        said = run("up")
        assert "REPORT, which is not set; report keeps the password" in said
        assert "the old password of app stays valid until" in said
        assert accepts(url, FIRST) and accepts(url, SECOND) and accepts(url, FIRST, None) and accepts(url, REPORT, "report")
        run("verify")
        assert "the old password of app is valid until" in run("status")

        file.unlink()
        run("rotate", "passwords", "--user", "admin", "--grace", "0s")  # its password masks the hash of the old one
        assert accepts(url, FIRST) and accepts(url, SECOND)
        assert opened.client_id() == connection_id
        run("rotate", "passwords", "--user", "app", "--grace", "0s")
        with redis.Redis.from_url(user.run("redis-topologies", "connection", "--url").strip()) as renewed:
            assert str(connection_id) not in [client["id"] for client in renewed.client_list()]
        assert "wrong one" not in run("status"), "the wrong passwords of `verify` are not those of clients"
        assert accepts(url, SECOND) and not accepts(url, FIRST)
        assert "some clients still try a wrong one" in run("status")

        file.write_text(FIRST)
        run("up", "--set", "rotation.grace=2s")
        wait_until("the end of the grace period", lambda: "" if REVOKED in run("rotate", "--if-due") else "nothing was due", 120)
        assert accepts(url, FIRST) and not accepts(url, SECOND)
        assert ids == {one.id for one in containers(stack) if one.status == "running"}

        state = [path for path in Path(user.env["HOME"], ".local").rglob("*") if path.is_file()]
        places = {path: path.read_text(errors="replace") for path in state} | dict(enumerate(printed))
        places |= {one.name: json.dumps(one.attrs) + one.logs().decode(errors="replace") for one in containers(stack)}
        assert state and [place for place, text in places.items() if "-marker" in text] == []
    finally:
        remove_components(stack)


@pytest.mark.full
def test_a_program_gives_a_setting_and_an_output(tmp_path):
    (folder := tmp_path / "shop").mkdir()
    (folder / "Pulumi.yaml").write_text("name: shop\nruntime: python\n")
    (folder / "__main__.py").write_text(PROGRAM)
    program = Program(folder, fresh_name("own"), own_backend(tmp_path))
    program.init()

    def up(password):
        program.run("pulumi", "config", "set", "--secret", "password", "--", password)
        assert "-marker" not in program.run("pulumi", "up", "--yes", "--diff", "--non-interactive")
        urls = json.loads(program.run("pulumi", "stack", "output", "urls", "--json", "--show-secrets"))
        return [(url, redis.Redis.from_url(url).connection_pool.connection_kwargs["password"]) for url in urls]

    with removed_at_the_end([program], *(f"shop-{program.stack}-{name}" for name in ("first", "second"))):
        (first, given), (second, derived) = up(FIRST)
        assert (given, derived[:-4]) == (FIRST, FIRST)
        assert accepts(first, FIRST) and accepts(second, derived)
        _, (_, changed) = up(SECOND)
        assert accepts(first, SECOND) and not accepts(first, FIRST), "its grace period is 0s"
        assert changed != derived and accepts(second, changed) and accepts(second, derived)
        assert "-marker" not in program.run("pulumi", "stack", "export")
