"""Nodes find the others where they are now: TLS has other ports, and after `down` and `up` a stack may have another subnet."""

import subprocess
from pathlib import Path

import pytest

from topologies.paths import NODE_SCRIPTS

LEARNT = """sentinel myid 0123
sentinel monitor main 10.0.0.10 6379 2
sentinel config-epoch main 4
sentinel known-replica main 10.0.0.11 6379
sentinel known-replica main 10.0.0.11 6380
sentinel known-sentinel main 10.0.0.4 26379 abcd
sentinel current-epoch 4
"""


def shell(script: str, **values: str) -> str:
    env = {"PATH": "/usr/bin:/bin", **values}
    done = subprocess.run(["sh", "-uc", script, "sh"], env=env, check=False, capture_output=True, text=True)
    assert not done.stderr, done.stderr
    return done.stdout


COMMON = f"""
command() {{ echo client; }} # nothing is looked for on this machine
. '{NODE_SCRIPTS}/common.sh'
DATA=$FOLDER
"""
WRITE_SENTINEL_CONF = f"""{COMMON}. '{NODE_SCRIPTS}/sentinel.sh'
certificate_lines() {{ :; }}
users_at_start() {{ echo "$shared/$1"; }}
replace() {{ printf '%s\\n' "$2"; }}
write_sentinel_conf
"""


def sentinel_conf(folder: Path, learnt: str, **values: str) -> list[str]:
    """What a sentinel that has `learnt` this starts with."""
    (folder / "sentinel.conf").write_text(learnt)
    for name in ("declared.conf", "service.conf"):
        (folder / name).write_text("")
    known = {"FOLDER": str(folder), "shared": str(folder), "SERVICE": "main", "QUORUM": "2", "ADDRESS": "10.0.0.3"}
    return shell(WRITE_SENTINEL_CONF, **{**known, "LINK_PORT": "6379", "SENTINEL_LINK_PORT": "26379", **values}).splitlines()


def kept_role(folder: Path, server_conf: str, address: str = "10.0.0.11", port: str = "6379") -> str:
    (folder / "server.conf").write_text(server_conf)
    script = f"{COMMON}scripts='{NODE_SCRIPTS}'; . $scripts/role.sh; . '{NODE_SCRIPTS}/promotion.sh'; kept_role"
    return shell(script, FOLDER=str(folder), ADDRESS=address, LINK_PORT=port).strip()


@pytest.mark.parametrize(("port", "sentinel_port"), [("6379", "26379"), ("6380", "26380")])
def test_a_sentinel_keeps_what_it_has_learnt_with_the_declared_ports(tmp_path: Path, port: str, sentinel_port: str) -> None:
    lines = sentinel_conf(tmp_path, LEARNT, LINK_PORT=port, SENTINEL_LINK_PORT=sentinel_port)
    assert f"sentinel monitor main 10.0.0.10 {port} 2" in lines
    assert [line for line in lines if "known-replica" in line] == [f"sentinel known-replica main 10.0.0.11 {port}"]
    assert f"sentinel known-sentinel main 10.0.0.4 {sentinel_port} abcd" in lines
    assert f"sentinel announce-port {sentinel_port}" in lines


@pytest.mark.parametrize(
    ("kept", "started"),
    [
        ("replicaof 10.0.0.10 6379", "replicaof 10.0.0.10 6380"),
        ("replicaof 127.0.0.1 1", "replicaof 127.0.0.1 1"),  # the placeholder of a node without a role
        ("appendonly yes", ""),
    ],
)
def test_a_replica_follows_its_primary_at_the_declared_port(tmp_path: Path, kept: str, started: str) -> None:
    assert kept_role(tmp_path, f"{kept}\n", port="6380") == started


@pytest.mark.parametrize("announced", ["replica-announce-ip 10.213.6.11", 'replica-announce-ip "10.213.6.11"'])
def test_a_replica_follows_its_primary_into_another_subnet(tmp_path: Path, announced: str) -> None:
    """Else the primary that comes back would wait for ever for the one that its replicas seem to follow."""
    for kept, started in (("10.213.6.10", "10.213.62.10"), ("10.213.60.10", "10.213.60.10"), ("127.0.0.1", "127.0.0.1")):
        conf = f"replicaof {kept} 6379\n{announced}\n"
        assert kept_role(tmp_path, conf, address="10.213.62.11") == f"replicaof {started} 6379"


def test_a_sentinel_finds_the_nodes_it_knows_in_another_subnet(tmp_path: Path) -> None:
    before = LEARNT + 'sentinel announce-ip "10.0.0.3"\n'
    lines = sentinel_conf(tmp_path, before, ADDRESS="10.213.62.3")
    assert "sentinel monitor main 10.213.62.10 6379 2" in lines
    assert "sentinel known-replica main 10.213.62.11 6379" in lines
    assert "sentinel known-sentinel main 10.213.62.4 26379 abcd" in lines
    assert not [line for line in lines if " 10.0.0." in line]


ASK = f"""
command() {{ echo client; }} # nothing is looked for on this machine
. '{NODE_SCRIPTS}/common.sh'
send() {{ echo "$3 ${{4:-}}" >> "$shared/sent"; [ "$3" = "$ANSWERS" ]; }}
ask admin 10.0.0.10 6379 PING
"""


@pytest.mark.parametrize(
    ("tls", "mode", "answers", "tried"),
    [
        ("", "off", "6379", ["6379"]),
        ("tls", "preferred", "6380", ["6380"]),
        ("tls", "off", "6379", ["6380", "6379"]),  # the other node has no TLS any more
        ("tls", "required", "none", ["6380"]),  # a password never goes over the network in the clear
    ],
)
def test_a_node_asks_others_with_tls_and_in_plaintext_only_where_that_is_allowed(
    tmp_path: Path, tls: str, mode: str, answers: str, tried: list[str]
) -> None:
    (tmp_path / "admin.password").write_text("secret\n")
    shell(ASK, shared=str(tmp_path), TLS=tls, TLS_MODE=mode, ANSWERS=answers)
    assert [line.split()[0] for line in (tmp_path / "sent").read_text().splitlines()] == tried
