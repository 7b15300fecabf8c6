"""Whom a promoted site pauses: `standby_fence.sh` on hand-written answers."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

ROUND = """. "$0"; ANSWERS=. SITE=. clients=$2
    probe_node() { :; }; sleep() { :; }; say() { :; }; me() { echo "$clients"; }; ask_other_site() { cat > sent; }
    fence_node other "$1" 100; :"""
PAUSE = "CLIENT SETNAME promoted-at:100\nCLIENT PAUSE 15000 WRITE\n"


def client(promoted_at, user="backup"):
    return f"id=7 name=promoted-at:{promoted_at} age=0 user={user} redir=-1"


@pytest.mark.parametrize(
    ("other", "own_role", "clients", "sent", "goes_on"),
    [
        ("role:master", "master", "", PAUSE, True),
        ("role:slave", "master", "", PAUSE, True),
        ("role:slave\nreplica_announced:0", "master", "", "", True),
        ("Could not connect", "master", "", "", True),
        ("role:master", "slave", "", "", True),
        ("role:master", "master", client(99), PAUSE, True),
        ("role:master", "master", client(101, user="app"), PAUSE, True),
        ("role:master", "master", f"{client(101)}\n{client(99)}", "", False),
    ],
)
def test_the_other_site_is_paused_until_it_was_promoted_later(tmp_path, other, own_role, clients, sent, goes_on):
    for name, text in {"other": other, "fence": "", "sent": ""}.items():
        (tmp_path / name).write_text(text)
    subprocess.run(["sh", "-uc", ROUND, NODE_SCRIPTS / "standby_fence.sh", own_role, clients], cwd=tmp_path, check=True)
    assert ((tmp_path / "sent").read_text(), (tmp_path / "fence").exists()) == (sent, goes_on)
