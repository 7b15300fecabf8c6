"""What `init --from` makes of a Compose service or a redis.conf."""

from pathlib import Path

import pytest
import yaml

from topologies.commands import init
from topologies.commands._command import exit_code
from topologies.commands._compose_service import as_running
from topologies.compose.imported_spec import import_spec
from topologies.compose.override_file import Replacement, override_text, read_override
from topologies.compose.project import ComposeProject
from topologies.compose.service import server_of_service
from topologies.errors import NotOurs
from topologies.migration.source_facts import SourceFacts

SECRET = "p$ss 'w\"ord"


def server(**service):
    environment = {"SECRET": SECRET.replace("$", "$$"), "FLAGS": "--requirepass short"}
    config = {"services": {"redis": {"image": "redis:7-alpine", "environment": environment, **service}}}
    return server_of_service(ComposeProject((Path("compose.yaml"),), config), "redis")


def spec_of(**service):
    return yaml.safe_load(import_spec(server(**service), "topology: standalone\n", "shop.password").text)


@pytest.mark.parametrize(
    ("script", "password"),
    [
        ('exec redis-server --requirepass "$SECRET" # a comment', SECRET),
        ('set -e; redis-server \\\n ${SECRET:+--requirepass "$SECRET"}', SECRET),
        ('redis-server ${OTHER:+--requirepass "$OTHER"}', ""),
        ("redis-server --requirepass '$SECRET'", "$SECRET"),
        ("redis-server --requirepass ${OTHER:-fallback}", "fallback"),
        ("rm -f dump.rdb && redis-server $FLAGS", "short"),
        ('if [ -n "$SECRET" ]; then redis-server --requirepass "$SECRET"; else redis-server; fi', None),
        ("SECRET=other; redis-server --requirepass $SECRET", None),
        ("echo requirepass a > /r.conf; redis-server /r.conf", None),
        ('redis-server --requirepass "$(vault read redis)"', None),
        ("redis-server /etc/not-mounted.conf", None),
    ],
)
def test_a_password_passes_through_a_shell_or_counts_as_unknown(script, password):
    assert server(command=["sh", "-c", script.replace("$", "$$")]).password == password


def test_files_alone_never_give_a_stack_without_a_password():
    for unknown in ({}, {"build": {}}, {"image": "company/redis"}, {"command": ["--aclfile", "/users.acl"]}):
        assert "passwordless_login" not in spec_of(**unknown)


def test_variables_count_only_for_an_image_that_reads_them():
    variables = {"REDIS_PASSWORD": "secret"}
    assert server(image="bitnami/redis:7.4", environment=variables).password == "secret"
    official = server(environment=variables)
    assert official.password == "" and "ignores" in official.left_out["REDIS_PASSWORD"]


def test_a_variable_that_compose_has_put_into_the_command_is_not_left_out():
    variables = {"REDIS_PASSWORD": "secret", "REDIS_SAVE": "60 1", "REDIS_MAXMEMORY": "1gb"}
    found = server(command=["redis-server", "--requirepass", "secret", "--save", "60", "1"], environment=variables)
    assert (found.password, list(found.left_out)) == ("secret", ["REDIS_MAXMEMORY"])


def test_arguments_win_over_a_mounted_file(tmp_path):
    (tmp_path / "redis.conf").write_text("maxmemory 1gb\nsave 60 1\ndatabases 32\nhz 10\n")
    command = ["/etc/redis/redis.conf", "--maxmemory 64mb", "--save", "", "--maxmemory-policy", "allkeys-lru"]
    assert spec_of(command=command, volumes=[{"type": "bind", "source": str(tmp_path), "target": "/etc/redis"}]) == {
        "topology": "standalone",
        "engine": {"version": "7.4"},
        "password_only_login": True,
        "memory": {"maxmemory": "64mb", "eviction": "allkeys-lru"},
        "persistence": {"policy": "none"},
        "parameters": {"databases": 32},
    }


@pytest.mark.parametrize(
    ("image", "engine"),
    [
        ("redis:8.10.1-alpine", {"version": "8.10"}),
        ("valkey/valkey:8-bookworm@sha256:12", {"name": "valkey", "version": "8.1"}),
        ("localhost:5000/redis@sha256:77", None),
    ],
)
def test_the_engine_comes_from_the_tag(image, engine):
    assert spec_of(image=image).get("engine") == engine


@pytest.mark.parametrize(
    ("image", "floats"),
    [
        ("redis", True),
        ("redis:alpine", True),
        ("redis:8-alpine3.21", True),
        ("valkey/valkey:9", True),
        ("redis:7-alpine", False),
        ("redis:8.10.1-alpine", False),
        ("valkey/valkey:9.1", False),
    ],
)
def test_a_tag_that_may_run_a_newer_version_gets_a_note(image, floats):
    notes = import_spec(server(image=image), "topology: standalone\n", "shop.password").notes
    assert any("engine.version" in note for note in notes) == floats


def test_a_service_that_is_built_counts_beside_a_known_image():
    services = {
        "redis": {"build": {"context": "redis"}},
        "valkey": {"image": "valkey/valkey:8"},
        "web": {"build": {"context": "."}},
    }
    assert ComposeProject((Path("compose.yaml"),), {"services": services}).redis_services == ["redis", "valkey"]


def test_an_empty_conf_gives_a_stack_with_a_password(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("redis.conf").touch()
    assert exit_code(init.main, ["shop", "--from", "redis.conf"]) == 0
    assert "passwordless_login" not in yaml.safe_load(Path("shop.yaml").read_text())
    assert exit_code(init.main, ["two", "--from", "redis.conf", "--from", "shop.yaml"]) == 64


def running_spec(declared, password="", **facts):
    found = as_running(
        declared, SourceFacts(**{"topology": "standalone", "engine": "redis", "version": "8.8.1", **facts}), password
    )
    imported = import_spec(found, "topology: standalone\n", "shop.password")
    return yaml.safe_load(imported.text), imported


def test_the_running_server_wins_over_the_files():
    config = {
        "maxmemory": str(4 << 30),
        "hz": "10",
        "notify-keyspace-events": "gxE",
        "dir": "/data",
        "save": "3600 1 300 100 60 10000",
    }
    declared = server(image="redis:alpine", command=["--hz", "50", "--maxmemory", "1gb"])
    spec, imported = running_spec(declared, "secret", version="8.12.0", config=config, calls={"config|get": 1, "get": 9})
    assert spec == {
        "topology": "standalone",
        "engine": {"version": "8.12"},
        "password_only_login": True,
        "passwords": {"app": {"file": "shop.password"}},
        "app_commands": ["CONFIG GET"],
        "memory": {"maxmemory": "4gb"},
        "backup": {"schedule": "0 3 * * *"},
        "parameters": {"notify-keyspace-events": "gxE"},
    }
    assert not imported.left_out


def test_only_a_server_that_is_open_to_all_gives_a_stack_without_a_password():
    assert running_spec(server(build={}), users={"default": "+@all"})[0]["passwordless_login"]
    assert "passwordless_login" not in running_spec(server(), users={"default": "+info", "shop": "+@all"})[0]


def test_modules_get_an_image_that_has_them_or_are_named():
    spec, imported = running_spec(server(), version="7.4.2", module_versions={"ReJSON": 20808, "cell": 1})
    assert "engine" not in spec and list(imported.left_out) == ["module cell"]


def test_a_conf_as_windows_saves_it_and_its_private_password(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("redis.conf").write_bytes('RequirePass "a b\\x21"\r\nbind 0.0.0.0\r\n\tTIMEOUT 5 \r\nno-such 1\r\n'.encode("utf-8-sig"))
    assert exit_code(init.main, ["shop", "--from", "redis.conf"]) == 0
    printed, spec = capsys.readouterr().out, Path("shop.yaml").read_text()
    assert (Path("shop.password").read_text(), Path("shop.password").stat().st_mode & 0o777) == ("a b!\n", 0o600)
    assert yaml.safe_load(spec)["parameters"] == {"timeout": 5}
    assert "not carried: bind" in printed and "not carried: no-such" in printed and "a b!" not in printed + spec
    Path("other.password").write_text("mine")
    assert exit_code(init.main, ["other", "--from", "redis.conf"]) == 64
    assert Path("other.password").read_text() == "mine" and not Path("other.yaml").exists()


def test_an_override_that_a_person_has_edited_is_not_ours(tmp_path):
    content, file = {"services": {"redis": Replacement(image="a")}}, tmp_path / "compose.override.yaml"
    file.write_text(override_text(content))
    assert read_override(file)["services"] == content["services"]
    file.write_text(override_text(content) + "  web: {}\n")
    with pytest.raises(NotOurs):
        read_override(file)
