"""`init --from` and `migrate` read real Compose projects, and ask their servers."""

import json
import shlex
from dataclasses import replace

import pytest
import yaml

from tests.live.compose.own_project import own_project
from tests.live.following import advised_line
from tests.live.harness import build_image
from tests.live.new_user import new_user, wheel_of
from tests.live.real_modules import MODULES, modules_image
from tests.waiting import wait_until
from topologies.remedies import Remedy

IMAGE = "redis-topologies/node:redis-8.8"
SERVICE = f"""
services:
  redis:
    image: {IMAGE}
    entrypoint: [redis-server, --dir, /tmp, --protected-mode, "no"]
"""
PRODUCTION = "services: {redis: {command: --requirepass only-here --maxmemory 4gb --port 6380}}"
FROM_VARIABLE = """
services:
  a: {image: "redis:7.4", command: [redis-server, --requirepass, "${SECRET}"]}
  b: {image: "redis:7.4", command: "redis-server --requirepass ${SECRET} --appendonly yes"}
  c: {image: "redis:7.4", environment: [SECRET], command: [sh, -c, 'exec redis-server --requirepass "$$SECRET"']}
  d: {image: "bitnami/redis:7.4", environment: ["REDIS_PASSWORD=${SECRET}"]}
  e: {image: "redis:7.4", command: "redis-server --requirepass before-${SECRET}", ports: ["${PORT}:6379"]}
  unrelated: {image: "redis:7.4", command: "redis-server --requirepass fixed", environment: ["TZ=${ZONE}"]}
"""


@pytest.fixture(scope="module")
def user(installation):
    build_image("redis-8.8")
    return new_user(installation, wheel_of(installation))


def with_variables(shell, **variables):
    return replace(shell, env={**shell.env, **variables})


def init(shell, *options, name="shop"):
    """Return the spec that `init` writes, and its password."""
    print(shell.run("redis-topologies", "init", name, *(options or ("--from", "compose.yaml"))))
    password = shell.folder / f"{name}.password"
    return yaml.safe_load(
        (shell.folder / f"{name}.yaml").read_text()
    ), password.read_text().strip() if password.exists() else None


def start(shell, *options, port=6379):
    shell.run("docker", "compose", *options, "up", "--detach", "redis")
    ping = ("docker", "exec", f"{shell.stack}-redis-1", "redis-cli", "-p", str(port), "PING")
    wait_until("the service", lambda: shell.attempt(*ping).stderr, 60, 0.2)


def send(shell, *command):
    return shell.run("docker", "exec", f"{shell.stack}-redis-1", "redis-cli", *command)


@pytest.mark.parametrize("way", [".env", "exported", "several --from", "another folder", "started with -f"])
def test_the_second_file_of_a_project_is_read(user, way):
    both = "compose.yaml:compose.prod.yaml"
    files = {"compose.yaml": SERVICE, "compose.prod.yaml": PRODUCTION}
    options = ()
    if way == ".env":
        files[".env"] = f"# production\r\nexport COMPOSE_FILE='{both}'\r\n"
    elif way == "several --from":
        options = ("--from", "compose.yaml", "--from", "compose.prod.yaml")
    elif way == "another folder":
        files = {f"deploy/{name}": text.replace("only-here", "$SECRET") for name, text in files.items()}
        files[".env"] = "SECRET=only-here\nCOMPOSE_FILE=deploy/compose.yaml:deploy/compose.prod.yaml\n"
        options = ("--from", "deploy/compose.yaml")
    with own_project(user, files) as shell:
        if way == "started with -f":
            start(shell, "-f", "compose.yaml", "-f", "compose.prod.yaml", port=6380)
        spec, password = init(with_variables(shell, COMPOSE_FILE=both) if way == "exported" else shell, *options)
        assert (password, spec["memory"], "passwordless_login" in spec) == ("only-here", {"maxmemory": "4gb"}, False)


def test_a_password_from_an_unset_variable_is_refused(user):
    with own_project(user, {"compose.yaml": FROM_VARIABLE, "prod.env": "SECRET=from-the-file\n"}) as shell:
        for service in "abcde":
            done = shell.attempt("redis-topologies", "init", "shop", "--from", "compose.yaml", "--service", service)
            assert done.returncode == 65 and "SECRET" in done.stderr, (service, done)
            assert not list(shell.folder.glob("shop.*"))
        assert init(shell, "--from", "compose.yaml", "--service", "unrelated")[1] == "fixed"
        advised = with_variables(shell, COMPOSE_ENV_FILES="prod.env")
        assert init(advised, "--from", "compose.yaml", "--service", "b", name="other")[1] == "from-the-file"


@pytest.mark.parametrize("way", ["--env-file", "another shell"])
def test_a_running_service_has_the_password_that_this_shell_lacks(user, way):
    variable = "${SECRET:?}" if way == "--env-file" else "${SECRET}"
    files = {"compose.yaml": f"{SERVICE}    command: [--requirepass, '{variable}']\n", "prod.env": "SECRET='pa$s word'\n"}
    with own_project(user, files) as shell:
        if way == "--env-file":
            start(shell, "--env-file", "prod.env")
        else:
            start(with_variables(shell, SECRET="pa$s word"))
        assert init(shell)[1] == "pa$s word"
        shell.run("redis-topologies", "migrate", "plan", "--from", "compose:redis")


@pytest.mark.parametrize(
    ("script", "password"),
    [
        (
            'if [ -z "$$REDIS_PASSWORD" ]; then redis-server; else redis-server --requirepass "$$REDIS_PASSWORD"; fi',
            "of-variable",
        ),
        ("redis-server /project/redis.conf", "${REDIS_PASSWORD}"),
        ("redis-server", None),
        ("redis-server\n --requirepass $$REDIS_PASSWORD", None),
        ('redis-server --requirepass "${REDIS_PASSWORD}"', None),
    ],
    ids=["a condition", "a variable in redis.conf", "an unused variable", "a second line", "env_file does not interpolate"],
)
def test_the_login_is_the_one_that_the_server_has_and_not_the_one_that_was_meant(user, script, password):
    service = {"image": IMAGE, "entrypoint": ["sh", "-c", script], "env_file": "redis.env", "volumes": [".:/project:ro"]}
    files = {
        "compose.yaml": json.dumps({"services": {"redis": service}}),
        "redis.env": "REDIS_PASSWORD=of-variable\n",
        "redis.conf": "requirepass ${REDIS_PASSWORD}\n",
    }
    with own_project(user, files) as shell:
        start(shell)
        spec, found = init(shell)
        assert (found, "passwordless_login" in spec) == (password, password is None)


def test_a_service_that_is_built_has_the_settings_of_its_image(user):
    files = {
        "compose.yaml": "services: {redis: {build: ./redis}, valkey: {image: 'valkey/valkey:8', profiles: [optional]}}",
        "redis/Dockerfile": f'FROM {IMAGE}\nCOPY redis.conf /etc/own.conf\nENTRYPOINT ["redis-server", "/etc/own.conf"]\n',
        "redis/redis.conf": "dir /tmp\nrequirepass only-here\nmaxmemory 300mb\n",
    }
    with own_project(user, files) as shell:
        undecided = shell.attempt("redis-topologies", "init", "shop", "--from", "compose.yaml")
        assert undecided.returncode == 64 and "redis, valkey" in undecided.stderr
        with_variables(shell, DOCKER_BUILDKIT="0").run("docker", "compose", "build", "redis")
        try:
            start(shell)
            spec, password = init(shell, "--from", "compose.yaml", "--service", "redis")
        finally:
            shell.attempt("docker", "compose", "down", "--timeout", "1", "--rmi", "local", "redis")
        assert (password, spec["memory"], spec["engine"]) == ("only-here", {"maxmemory": "300mb"}, {"version": "8.8"})


@pytest.mark.parametrize("engine", ["redis-8.8", "redis-7.0", "valkey-9.1"])
def test_the_questions_of_the_toolkit_never_count_as_those_of_an_application(user, engine):
    build_image(engine)
    name, version = engine.split("-")
    service = SERVICE.replace("redis-8.8", engine).replace("redis-server", f"{name}-server")
    with own_project(user, {"compose.yaml": service}) as shell:
        shell.run("docker", "compose", "up", "--detach")
        client = ("docker", "compose", "exec", "-T", "redis", f"{name}-cli")
        wait_until("the service", lambda: shell.attempt(*client, "PING").stderr, 60, 0.2)
        shell.run(*client, "SCRIPT", "FLUSH")
        init(shell, name="first")
        shell.run("redis-topologies", "migrate", "plan", "--from", "compose:redis")
        spec, _ = init(shell, name="second")
        assert spec.keys() == {"topology", "engine", "passwordless_login", "memory", "backup"}
        assert (spec["engine"].get("name", "redis"), spec["engine"]["version"]) == (name, version)
        shell.run(*client, "CONFIG", "GET", "hz")
        assert init(shell, name="third")[0]["app_commands"] == ["CONFIG GET"]


@pytest.mark.full
def test_redis_stack_gets_a_version_with_its_modules_and_their_settings(user):
    arguments = {path: " DUPLICATE_POLICY last" if "timeseries" in path else "" for path in MODULES}
    loads = " ".join(f"--loadmodule {path}{more}" for path, more in arguments.items())
    with own_project(user, {"compose.yaml": f"{SERVICE.replace(IMAGE, modules_image('7.4'))}    command: {loads}\n"}) as shell:
        start(shell)
        print(send(shell, "INFO", "commandstats"))
        spec, _ = init(shell)
        assert spec["engine"] == {"modules": ["all", "timeseries DUPLICATE_POLICY last"]} and "app_commands" not in spec
        send(shell, "CONFIG", "GET", "hz")
        assert init(shell, name="other")[0]["app_commands"] == ["CONFIG GET"]


def test_an_address_that_only_containers_reach_leads_to_the_service(user):
    done = user.attempt("redis-topologies", "migrate", "plan", "--from", "redis://127.0.0.1:1")
    assert done.returncode == 69 and "compose:SERVICE" in done.stderr


def test_migrate_names_what_the_stack_lacks_and_its_advice_adds_it(user):
    with own_project(user, {"compose.yaml": SERVICE}) as shell:
        stack = shell.stack
        run = ("redis-topologies", "migrate", "run", "--stack", stack, "--from", "compose:redis", "--json")
        start(shell)
        init(shell, name=stack)
        shell.run("redis-topologies", "up", f"{stack}.yaml")
        try:
            assert json.loads(shell.run(*run))["application_changes"] == []
            send(shell, "CONFIG", "GET", "hz")
            send(shell, "CONFIG", "SET", "notify-keyspace-events", "Egx$")
            changes = json.loads(shell.run(*run))["application_changes"]
            print(*changes, sep="\n")
            assert len(changes) == 2
            for change in changes:
                shell.run(*shlex.split(advised_line(Remedy.UP, change)))
            assert json.loads(shell.run(*run))["application_changes"] == []
            shell.run("redis-topologies", "migrate", "cut-over", "--stack", stack)
            as_application = ("docker", "exec", f"redis-{stack}-node-1", "redis-cli")
            assert shell.run(*as_application, "CONFIG", "GET", "notify-keyspace-events").split()[1] == "g$xE"
            assert "NOPERM" in shell.run(*as_application, "FLUSHALL")
            shell.run("redis-topologies", "verify", "--stack", stack)
        finally:
            shell.attempt("redis-topologies", "down", "--stack", stack, "--data", "delete")
