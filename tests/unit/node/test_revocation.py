"""A node revokes old passwords on time, and closes their connections once (topologies/node/revocation.sh)."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

USERS = """\
user default reset on #new #old +get
user admin reset on #key #former +@all
user app reset on #new #old +get
user report reset on #own #old +get
"""
CLIENTS = """\
id=1 addr=10.0.0.1:5000 laddr=10.0.0.11:6379 name= user=app redir=-1
id=2 addr=10.0.0.12:5000 laddr=10.0.0.11:6379 name= user=admin redir=-1
id=3 addr=10.0.0.1:5001 laddr=10.0.0.11:6379 name= user=admin redir=-1
id=4 addr=10.0.0.11:5002 laddr=10.0.0.11:6379 name= user=admin redir=-1
id=5 addr=10.0.0.1:5003 laddr=10.0.0.11:6379 name=user=app user=report redir=-1 lib-name=user=app
"""
PRELUDE = """
NODE=node-1 ADDRESS=10.0.0.11 scripts=$0
. "$0/common.sh"; . "$0/watcher.sh"; . "$0/revocation.sh"
RUN=$PWD/run shared=$PWD/shared DRAIN_SECONDS=0
me() {
    [ ! -e silent ] || return 0
    case $* in
        'ACL LIST') cat live ;;
        'CLIENT LIST') cat clients ;;
        *) tee -a sent | while read -r first second user change; do
            if [ "$first $second" = 'ACL SETUSER' ]; then
                sed -i "/^user $user /s/ #${change#!}//" live && echo OK
            else
                echo 1
            fi
        done ;;
    esac
}
"""


@pytest.fixture
def node(tmp_path):
    for folder in ("run", "shared"):
        (tmp_path / folder).mkdir()
    (tmp_path / "redis-cli").touch(mode=0o755)
    for name, text in {"shared/users.acl": USERS, "live": USERS, "clients": CLIENTS}.items():
        (tmp_path / name).write_text(text)

    def run(revocations, script):
        (tmp_path / "shared/revocations").write_text(revocations)
        (tmp_path / "sent").write_text("")
        command = ["sh", "-uc", f"PATH=$PWD:$PATH{PRELUDE}{script}", str(NODE_SCRIPTS)]
        result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True, timeout=60)
        assert result.stderr == ""
        return result.stdout, (tmp_path / "sent").read_text().splitlines()

    return run


def test_a_password_ends_at_its_deadline_and_its_connections_are_closed_once(node):
    assert node("100 app old\n", "revoke_due 99")[1] == []
    assert node("100 app old\n", "revoke_due 100")[1] == ["ACL SETUSER app !old", "CLIENT KILL ID 1"]
    assert node("0 app old\n", "revoke_due 200")[1] == []


def test_connections_are_closed_when_an_update_has_removed_the_password(node):
    assert node("0 app gone\n", "revoke_due 1")[1] == ["CLIENT KILL ID 1"]


def test_links_from_the_stack_s_other_containers_stay(node):
    _, sent = node("0 admin former 10.0.0.11 10.0.0.12\n", "revoke_due 1")
    assert sent == ["ACL SETUSER admin !former", "CLIENT KILL ID 3", "CLIENT KILL ID 4"]


def test_the_password_in_use_is_never_revoked(node):
    assert node("0 app new\n", "revoke_due 1")[1] == []
    assert node("0 app new\n", "without_revoked shared/users.acl")[0] == USERS


def test_a_silent_server_is_asked_again(node):
    _, sent = node("0 app old\n", "touch silent; ! revoke_due 1 || exit 9; rm silent; revoke_due 1")
    assert sent == ["ACL SETUSER app !old", "CLIENT KILL ID 1"]


def test_a_job_that_was_killed_before_it_closed_connections_is_continued_without_its_list(node):
    assert node("0 app old\n", "close_connections() { :; }; revoke_due 1")[1] == ["ACL SETUSER app !old"]
    assert node("", "revoke_due 2")[1] == ["CLIENT KILL ID 1"]


def test_a_server_starts_without_what_has_ended_and_closes_nothing(node):
    script = 'cp "$(users_at_start users.acl)" live; revoke_due 1; cat live'
    users, sent = node("1 app old\n9999999999 report old\n", script)
    assert users == USERS.replace("app reset on #new #old", "app reset on #new")
    assert sent == []


def test_the_job_waits_for_each_deadline_and_then_ends(node):
    script = 'clock=0; date() { echo $clock; }; sleep() { clock=$((clock + $1)); }; say() { echo "$clock $*"; }'
    said, _ = node("15 app old\n40 report old\n", f"{script}; watch_deadlines; cat run/watch_deadlines")
    assert [line for line in said.splitlines() if "closed" not in line] == [
        "15 revoked an old password of app",
        "40 revoked an old password of report",
        "finished",
    ]
