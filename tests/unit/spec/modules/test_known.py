"""What follows from the facts about modules: ACL rules, and the arguments with which they are loaded."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.spec.modules.known import KNOWN, Uncategorised, load_arguments, module_of_entry, module_versions, unchecked


def described(name, flags, categories=(), subcommands=()):
    return [name, -1, flags, 0, 0, 0, list(categories), [], [], list(subcommands)]


COMMANDS = Uncategorised.of(
    [
        described("set", ["write"], ["@write"]),
        described("json.set", ["write", "module"]),
        described("json.get", ["readonly", "module"]),
        described("FT.DICTADD", ["readonly", "module"]),
        described("own", [], subcommands=[described("own|put", ["write"])]),
        described("search.CLUSTERSET", ["readonly"], ["@search"]),
        described("FT.CONFIG", ["readonly"], ["@admin"]),
    ]
)


def test_a_write_is_what_the_server_flags_or_is_known_to_replicate():
    assert Uncategorised(("ft.dictadd", "json.set", "own|put"), ("search.clusterset",)) == COMMANDS


@pytest.mark.parametrize(
    ("rules", "completed"),
    [
        ("+@all -@WRITE +set", "+@all -@WRITE -w +set"),
        ("+@all -@admin (~a* +@all -@write)", "+@all -@admin -a (~a* +@all -@write -w)"),
        ("+@all -@write +@write", "+@all -@write -w +@write +w"),
        ("+@read +@write", "+@read +@write"),
        ("~x-@write +@all -@dangerous", "~x-@write +@all -@dangerous -a"),
    ],
)
def test_only_a_denied_category_is_completed(rules, completed):
    assert Uncategorised(("w",), ("a",)).complete(rules) == completed


def test_nodes_load_modules_with_the_same_arguments_as_temporary_servers(tmp_path):
    paths = [tmp_path / name for name in ("rejson.so", "redisearch.so", "redistimeseries.so", "redisbloom.so")]
    for path in paths:
        path.touch()
    entries = [f"{path} OWN a;b" for path in paths]
    assert tuple(map(module_of_entry, entries)) == KNOWN
    environment = {"MODULES": ",".join(entries), "DATA": str(tmp_path), "TOPOLOGY": "standalone", "PATH": "/usr/bin:/bin"}
    script = f". {NODE_SCRIPTS}/modules.sh; module_arguments"
    printed = subprocess.run(["sh", "-c", script], env=environment, capture_output=True, text=True, check=True).stdout
    assert printed.split() == list(load_arguments(entries))


def test_only_unknown_modules_that_can_hold_data_are_called_unchecked():
    names = ("ReJSON", "RedisCompat", "vectorset", "lua", "graph")
    versions = module_versions("".join(f"module:name={name},ver=20803,api=1\r\n" for name in names).encode())
    assert versions == {"ReJSON": 20803, "graph": 20803}
    [note] = unchecked(versions)
    assert "graph" in note
