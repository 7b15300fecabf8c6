"""A node starts with all of its guards or not at all (topologies/node/role.sh and password_login.sh)."""

import subprocess
from pathlib import Path

import pytest

from topologies.paths import NODE_SCRIPTS
from topologies.servers.closed_for_restore import closed_for

BACKUP = "20260101T000000Z"
USERS = {"default": "reset", "admin": "reset on #1 +@all", "app": "reset on #2 +get", "backup": "reset on #3 +psync"}
PRELUDE = """
STACK=shop NODE=node-1 TOPOLOGY=standalone RESTART=immediate ADDRESS=10.0.0.11 LINK_PORT=6379 TLS_MODE=off PEERS='' SHARD_PEERS=''
scripts=$0
. "$0/common.sh"
for script in role confirm promotion password_login data_files kept_files newer_copy; do . "$0/$script.sh"; done
DATA=$PWD/data shared=$PWD/shared WAITING=$PWD/waiting
"""


@pytest.fixture
def run(tmp_path: Path):
    for folder in ("data", "shared"):
        (tmp_path / folder).mkdir()
    (tmp_path / "redis-cli").touch(mode=0o755)
    (tmp_path / "shared/declared.conf").write_text("appendonly no\n")
    (tmp_path / "shared/loading.acl").write_text("".join(f"user {name} {rules}\n" for name, rules in USERS.items()))
    (tmp_path / "shared/users.acl").write_text("user default reset on #2 ~* +get\n")

    def run(script: str) -> subprocess.CompletedProcess[str]:
        command = ["sh", "-uc", f"PATH=$PWD:$PATH{PRELUDE}{script}", str(NODE_SCRIPTS)]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=30)

    return run


def written_settings(folder: Path) -> dict[str, str]:
    return dict(line.split(" ", 1) for line in (folder / "data/server.conf").read_text().splitlines())


def test_a_node_on_an_open_volume_has_the_declared_users(run, tmp_path: Path) -> None:
    assert run("settle_role").returncode == 0
    settings = written_settings(tmp_path)
    assert closed_for(settings["proc-title-template"]) is None
    assert not {"aclfile", "maxmemory"} & settings.keys()


def test_a_node_on_a_closed_volume_shows_it_and_has_no_applications(run, tmp_path: Path) -> None:
    (tmp_path / "data/fenced").write_text(f"{BACKUP}\n")
    assert run("settle_role").returncode == 0
    settings = written_settings(tmp_path)
    assert closed_for(settings["proc-title-template"].strip('"')) == BACKUP
    assert settings["maxmemory"] == "0", "nothing is evicted before it was compared"
    assert Path(settings["aclfile"]).read_text().splitlines() == [
        "user default reset", "user admin reset on #1 +@all", "user app reset off", "user backup reset on #3 +psync -psync -sync",
    ]  # fmt: skip


@pytest.mark.parametrize(
    "accident",
    ["mkdir data/fenced.acl.new", "mkdir data/server.conf.new", "rm shared/loading.acl", ": > shared/loading.acl", "unset STACK"],
)
def test_a_node_that_cannot_have_a_guard_does_not_start(run, accident: str, tmp_path: Path) -> None:
    for mark in ("fenced", "restored"):
        (tmp_path / "data" / mark).write_text(f"{BACKUP}\n")
    result = run(f"{accident}; settle_role; echo started")
    assert (result.returncode, "started" in result.stdout) == (78, False), result
    assert (tmp_path / "data/restored").exists(), "the next start is still the first one after the restore"


LOGIN = """
alive() { [ -s titles ]; }
sleep() { :; }
me() {
    case ${1:-},${2:-} in
        INFO,*) echo loading:0 ;;
        CONFIG,*) head -n 1 titles; sed -i 1d titles ;;
        ACL,LIST) if [ "$(tail -n 1 sent)" = reset ]; then echo 'user default on'; else echo 'user default off'; fi ;;
        ACL,*) echo "$4" >> sent; echo OK ;;
        ,) grep -oE 'off|KILL' >> sent ;;
    esac
}
allow_password_login
"""
OPEN = "{title} redis-topologies:shop/node-1"
CLOSED = f"{OPEN} closed-for-restore:{BACKUP}"


@pytest.mark.parametrize(
    ("titles", "sent"),
    [
        ([OPEN, OPEN], ["reset"]),
        (["", ""], []),
        (["", CLOSED], []),
        ([OPEN, "", CLOSED, CLOSED], ["reset", "off", "KILL"]),
        ([OPEN, CLOSED, OPEN, OPEN], ["reset", "off", "KILL", "reset"]),
    ],
    ids=["open", "silent", "closed and slow to say so", "closed in between", "closed and opened in between"],
)
def test_the_login_by_password_opens_only_on_a_server_that_says_it_is_open(run, titles, sent, tmp_path: Path) -> None:
    (tmp_path / "titles").write_text("".join(f"{title}\n" for title in titles))
    (tmp_path / "sent").touch()
    assert run(LOGIN).stderr == ""
    assert (tmp_path / "sent").read_text().split() == sent
