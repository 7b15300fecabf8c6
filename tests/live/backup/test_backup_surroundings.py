"""Backups and the archive on an append-only REST server, two folders deep, from a shell with Docker settings of its own."""

import pytest

from tests.live.append_only import await_expiry, field_expiries, renew, write_short_lived
from tests.live.backup.test_archive_agent import restore, servers_second, wait_archived
from tests.live.backup.test_backup import listed
from tests.live.contents import contents
from tests.live.following import follow
from tests.live.harness import throw_away_stack
from tests.live.rest import rest_server
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client

pytestmark = [pytest.mark.live, pytest.mark.full]

SHELL = {
    "DOCKER_CONTENT_TRUST": "1",
    "DOCKER_DEFAULT_PLATFORM": "linux/s390x",
    "DOCKER_API_VERSION": "1.99",
}
ONLY_THE_LAST = {"last": 1, "daily": 0, "weekly": 0, "monthly": 0}


@pytest.fixture(scope="module")
def stack(request, tmp_path_factory):
    with rest_server(folder="team/shop", is_append_only=True) as server:
        spec = {"topology": "standalone", "backup": {**server.settings, "point_in_time": True, "retention": ONLY_THE_LAST}}
        with throw_away_stack("surroundings", spec, tmp_path_factory.mktemp("surroundings"), request.config) as made:
            made.extra_env |= SHELL
            made.up().ok()
            server.tell(made)
            yield made


def test_renewed_keys_and_fields_survive_a_late_restore_of_a_second(stack):
    access = stack.access()
    with application_client(access, user="admin") as client:
        wait_archived(stack, servers_second(access))
        write_short_lived(client, "session")
        renew(client, "session")
        second = servers_second(access)
        await_expiry(client, "session")
        expected = contents(access), field_expiries(client, "session")
        client.flushall()
        wait_archived(stack, second)
        restore(stack, second)
        assert (contents(access), field_expiries(client, "session")) == expected


def test_prune_does_not_claim_what_the_repository_has_refused(stack):
    for _ in range(2):
        stack.script("backup", "create", "--no-digest").ok()
    before = listed(stack)
    refused = stack.script("backup", "prune").failed(69).says("did not delete", "append-only")
    assert "removed" not in refused.output
    assert [row["id"] for row in listed(stack)] == [row["id"] for row in before] != []


def test_verify_says_what_it_has_compared(stack):
    stack.script("backup", "create", "--no-digest").ok()
    stack.script("backup", "verify", "--no-digest").ok().says("only checksums were compared")
    follow(Remedy.VERIFY_BACKUP, stack.script("backup", "show").ok(), stack.env).ok().says("there was none to compare with")
    stack.script("backup", "verify").ok().says("digest compared")


def test_a_new_stack_with_an_archive_verifies_at_once(make):
    """The archive opens some seconds after `up` has ended."""
    make({"topology": "standalone", "backup": {"point_in_time": True}}).script("verify").ok()
