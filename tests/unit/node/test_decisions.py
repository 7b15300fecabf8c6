"""One table of cases for each decision of the supervisor. test_confirm.py has those of confirm.sh."""

import subprocess

import pytest

from topologies.paths import NODE_SCRIPTS

BOUND_SECONDS = 9
PRELUDE = f"""
scripts=$0
command() {{ echo client; }} # nothing is looked for on this machine
. "$0/load.sh"
STACK=shop NODE=node-1 ADDRESS=me PORT=1 LINK_PORT=1 SERVICE=main PEERS='a b' SHARD_PEERS='a b'
TOPOLOGY=sentinel RESTART=immediate
SENTINELS='s1 s2 s3' SENTINEL_PORT=2 QUORUM=2 FAILOVER_BOUND_SECONDS={BOUND_SECONDS}
"""


def shell(script: str, *arguments: object, **settings: object) -> str:
    assignments = "".join(f"{name}='{value}'\n" for name, value in settings.items())
    command = ["sh", "-uc", PRELUDE + assignments + script, NODE_SCRIPTS, *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert done.stderr == ""
    return done.stdout.strip()


def verdict_of(function: str, *facts: object, **settings: object) -> str:
    verdict, _, reason = shell(f'{function} "$@"', *facts, **settings).partition(": ")
    assert reason
    return verdict


def lines(text: str) -> str:
    return text.replace("; ", "\n")


LOG = "appendonly=yes,manifest,log-parts,persistent"
LOST_MANIFEST = "appendonly=yes,log-parts,persistent"
SNAPSHOT = "appendonly=no,snapshot,persistent"
LOST_FILES = "appendonly=yes,persistent"
CACHE = "appendonly=no"


@pytest.mark.parametrize(
    ("topology", "last_role", "files", "kind"),
    [
        ("sentinel", "primary", LOG, "log"),
        ("sentinel", "primary", f"{LOG},snapshot", "log"),
        ("sentinel", "primary", "manifest", "log"),  # an earlier release did not note `appendonly`
        ("sentinel", "primary", SNAPSHOT, "snapshot"),
        ("sentinel", "primary", f"{SNAPSHOT},manifest", "snapshot"),
        ("sentinel", "primary", CACHE, "nothing"),
        ("sentinel", "primary", LOST_FILES, "nothing"),
        ("sentinel", "primary", f"{LOST_MANIFEST},snapshot", "nothing"),
        ("sentinel", "primary", f"{LOST_FILES},fenced", "replacing"),
        ("sentinel", "replica", LOG, "harmless"),
        ("sentinel", "blank", "", "harmless"),
        ("cluster", "primary", f"{LOG},nodes.conf", "log"),
        ("cluster", "replica", f"{LOG},nodes.conf", "replica"),
        ("cluster", "replica", f"{LOG},nodes.conf,fenced", "harmless"),
        ("cluster", "replica", LOG, "nameless"),
        ("cluster", "replica", SNAPSHOT, "nameless"),
        ("cluster", "replica", LOST_FILES, "harmless"),
    ],
)
def test_what_a_node_would_serve(topology, last_role, files, kind):
    assert verdict_of("decide_kind_of_files", last_role, files, TOPOLOGY=topology) == kind


@pytest.mark.parametrize(
    ("restart", "files", "answer"),
    [
        ("immediate", LOG, "no"),
        ("immediate", SNAPSHOT, "no"),
        ("immediate", LOST_MANIFEST, "yes"),
        ("immediate", f"{LOST_MANIFEST},fenced", "no"),
        ("after-failover", LOG, "yes"),
        ("never", LOG, "no"),
        ("never", SNAPSHOT, "yes"),
        ("never", "", "yes"),
    ],
)
def test_whether_a_crash_may_have_left_a_primary_behind_its_replicas(restart, files, answer):
    assert shell('may_be_behind "$1" && echo yes || echo no', files, RESTART=restart) == answer


SLACK = 64 + 3 * 256


@pytest.mark.parametrize(
    ("kind", "replica_offset", "log_bytes", "record", "verdict"),
    [
        ("log", 9999, 100, "none", "unproven"),
        ("log", 9999, 100, "damaged", "unproven"),
        ("log", 1, 100, "unseen", "newer"),
        ("snapshot", 1, 0, "unseen", "newer"),
        ("snapshot", 5000, 0, "latest 0 5000", "newer"),
        ("snapshot", 4999, 0, "latest 0 5000", "unproven"),
        ("snapshot", 5000, 100, "latest 100 5000", "newer"),
        ("snapshot", 9999, 0, "earlier 0 5000", "unproven"),
        ("log", 5000, 100, "latest 0 5000", "newer"),  # the log was switched off by hand
        ("log", 5000 + SLACK, 100, "latest 100 5000", "unproven"),
        ("log", 5001 + SLACK, 100, "latest 100 5000", "newer"),
        ("log", 5030 + SLACK, 130, "latest 100 5000 0", "unproven"),
        ("log", 5031 + SLACK, 130, "latest 100 5000 0", "newer"),  # copied right after a burst of writes
        ("log", 5060 + SLACK, 130, "latest 100 5000 900", "unproven"),  # beside WAIT or PUBLISH, growth counts twice
        ("log", 5061 + SLACK, 130, "latest 100 5000 900", "newer"),
        ("log", 4970 + SLACK, 70, "latest 100 5000", "unproven"),  # what was cut off counts once
        ("log", 4971 + SLACK, 70, "latest 100 5000", "newer"),
        ("log", 9999, 100, "earlier 100 5000", "newer"),
        ("log", 9999, 99, "earlier 100 5000", "unproven"),  # rewritten in a later history
    ],
)
def test_whether_a_replica_is_beyond_the_files(kind, replica_offset, log_bytes, record, verdict):
    assert verdict_of("decide_by_position", kind, replica_offset, log_bytes, *record.split()) == verdict


@pytest.mark.parametrize(
    ("kind", "relation", "replica_offset", "log_bytes", "record", "verdict"),
    [
        ("log", "latest", 5001 + SLACK, 100, "latest 100 5000 0", "newer"),
        ("log", "latest", 5000 + SLACK, 100, "latest 100 5000 0", "unproven"),
        ("log", "latest", 5060 + SLACK, 130, "latest 100 5000 0", "unproven"),  # the last sample may be old
        ("log", "latest", 4990, 100, "latest 4000 5000 0", "newer"),  # the log was cut off
        ("log", "latest", 4000, 100, "latest 4000 5000 0", "unproven"),  # or rewritten, while the replica was down
        ("log", "whole", 9999, 100, "latest 100 5000 0", "unproven"),
        ("log", "earlier", 9999, 100, "latest 100 5000 0", "unproven"),  # the node has taken writes since
        ("log", "unknown", 0, 100, "latest 100 5000 0", "unproven"),
        ("log", "unseen", 1, 100, "latest 100 5000 0", "doubtful"),
        ("log", "none", 9999, 100, "none", "unproven"),
        ("snapshot", "latest", 5000, 0, "latest 0 5000 0", "newer"),
        ("snapshot", "latest", 4999, 0, "latest 0 5000 0", "unproven"),
        ("snapshot", "unseen", 5000, 0, "latest 0 5000 0", "unproven"),
        ("snapshot", "unseen", 5001, 0, "latest 0 5000 0", "doubtful"),
        ("snapshot", "loading", 0, 0, "latest 0 5000 0", "doubtful"),
    ],
)
def test_whether_a_restarted_replica_is_beyond_the_files(kind, relation, replica_offset, log_bytes, record, verdict):
    assert verdict_of("decide_by_files", kind, relation, replica_offset, log_bytes, *record.split()) == verdict


@pytest.mark.parametrize(
    ("kind", "state", "content", "verdict"),
    [
        ("log", "synced", "keys", "compare"),
        ("log", "synced", "empty", "compare"),  # FLUSHALL is a write, too
        ("snapshot", "synced", "keys", "compare"),
        ("nothing", "synced", "keys", "newer"),
        ("nameless", "synced", "keys", "newer"),
        ("replica", "synced", "keys", "newer"),
        ("nothing", "synced", "empty", "unproven"),
        ("replacing", "synced", "keys", "unproven"),
        ("log", "stale", "keys", "compare-files"),
        ("nothing", "stale", "keys", "unproven"),
        ("nothing", "other", "keys", "unproven"),
        ("nothing", "primary", "keys", "unproven"),
        ("nothing", "silent", "empty", "unproven"),
    ],
)
def test_which_copy_can_be_newer(kind, state, content, verdict):
    assert verdict_of("decide_by_state", kind, state, content) == verdict


SYNCED, STALE, SILENT = "synced a 9 its keys", "stale a 1 its keys", "silent b 0 - empty"
EMPTY, PRIMARY, OTHER = "synced a 9 its empty", "primary b 9 its keys", "other b 9 its keys"


@pytest.mark.parametrize(
    ("kind", "files", "restart", "views", "waited_seconds", "verdict", "advice"),
    [
        ("log", LOG, "immediate", SYNCED, 0, "start", ""),
        ("log", LOG, "after-failover", SYNCED, 0, "wait", "switchover --stack shop --accept-loss"),
        ("log", LOG, "after-failover", f"{STALE}; {SILENT}", 0, "start", ""),
        ("replacing", f"{LOST_MANIFEST},fenced", "immediate", SYNCED, 0, "start", ""),
        ("replacing", f"{LOST_MANIFEST},fenced", "after-failover", SYNCED, 0, "wait", "--accept-loss"),
        ("snapshot", SNAPSHOT, "immediate", SYNCED, 0, "wait", "--accept-loss"),
        ("snapshot", SNAPSHOT, "immediate", f"{EMPTY}; {OTHER}", 0, "start", ""),
        ("snapshot", SNAPSHOT, "immediate", f"{STALE}; {SILENT}", 0, "start", ""),
        ("nothing", LOST_FILES, "immediate", f"{STALE}; {SILENT}", 0, "wait", "--accept-loss"),
        ("nothing", LOST_FILES, "immediate", f"{EMPTY}; {SILENT}", 3600, "wait", "up --stack shop"),
        ("nothing", LOST_FILES, "immediate", f"{EMPTY}; {PRIMARY}", 0, "start", ""),
        ("nothing", CACHE, "immediate", SILENT, 0, "start", ""),
        ("nothing", LOST_MANIFEST, "immediate", EMPTY, 0, "wait", "restore a backup"),
        ("nothing", LOST_MANIFEST, "immediate", "", 0, "wait", "restore a backup"),
        ("nameless", LOG, "immediate", STALE, 3600, "wait", "--accept-loss"),
        ("nameless", LOG, "immediate", SILENT, BOUND_SECONDS - 1, "wait", "up --stack shop"),
        ("nameless", LOG, "immediate", SILENT, BOUND_SECONDS, "start", ""),
        ("replica", LOG, "immediate", STALE, 0, "start", ""),
        ("replica", LOST_MANIFEST, "immediate", SILENT, 0, "start", ""),
        ("replica", f"{LOG},before-promotion", "immediate", STALE, 0, "wait", "--accept-loss"),
        ("replica", f"{LOST_MANIFEST},before-promotion", "immediate", SILENT, 0, "start", ""),
    ],
)
def test_whether_a_node_starts_when_no_copy_is_proven_newer(kind, files, restart, views, waited_seconds, verdict, advice):
    decision = shell('decide_start "$@"', kind, files, lines(views), waited_seconds, RESTART=restart)
    assert decision.startswith(f"{verdict}: ")
    assert advice in decision


@pytest.mark.parametrize(
    ("views", "verdict"),
    [(EMPTY, "wait"), (f"{SYNCED}; {SILENT}", "wait"), (f"{SYNCED}; {PRIMARY}", "start"), (f"{STALE}; {OTHER}", "start")],
)
def test_whether_a_replica_that_the_sentinels_name_as_primary_waits(views, verdict):
    assert verdict_of("decide_as_named_primary", lines(views)) == verdict


@pytest.mark.parametrize(
    ("owners", "verdict"),
    [
        ("a:1@2 master 0-99; b:1@2 master 100-16383", "set-aside"),
        ("a:1@2 master 0-99; me:1@2 master,fail 100-16383", "load"),
        ("a:1@2 master 0-99; :0@0 master,noaddr 100-16383", "load"),
        ("a:1@2 master 0-16383", "load"),  # it may have claimed them for keys that it found
        ("", "load"),
    ],
)
def test_whether_files_without_an_identity_are_loaded(owners, verdict):
    assert verdict_of("decide_on_nameless_files", lines(owners)) == verdict


@pytest.mark.parametrize(
    ("topology", "last_role", "occasion", "stand_in", "verdict"),
    [
        ("standalone", "blank", "ordinary", "", "blank"),
        ("standalone", "primary", "ordinary", "", "saved"),
        ("replication", "blank", "restored", "", "blank"),
        ("replication", "replica", "ordinary", "", "saved"),
        ("replication", "primary", "ordinary", "", "ask"),
        ("replication", "primary", "ordinary", "a", "stand-in"),
        ("sentinel", "primary", "ordinary", "", "ask"),
        ("sentinel", "primary", "restored", "", "saved"),
        ("cluster", "primary", "ordinary", "", "held"),
        ("cluster", "primary", "restored", "", "saved"),
        ("cluster", "replica", "ordinary", "", "saved"),
    ],
)
def test_with_which_role_a_node_starts(topology, last_role, occasion, stand_in, verdict):
    assert verdict_of("decide_role", last_role, occasion, stand_in, TOPOLOGY=topology) == verdict


@pytest.mark.parametrize(
    ("declared", "last", "newest", "value"),
    [
        ("yes", "", "nothing", "yes"),
        ("no", "", "nothing", "no"),
        ("no", "", "log", "yes"),
        ("no", "", "snapshot", "no"),
        ("yes", "", "snapshot", "yes"),
        ("yes", "", "only-snapshot", "no"),
        ("yes", "no", "log", "no"),
        ("no", "yes", "snapshot", "yes"),
        ("no", "yes", "nothing", "yes"),
        ("yes", "yes", "only-snapshot", "no"),
    ],
)
def test_with_which_form_of_its_data_a_node_starts(declared, last, newest, value):
    assert verdict_of("decide_append_only", declared, last, newest) == value


@pytest.mark.parametrize(
    ("claims", "promotion"),
    [
        ("", ""),
        ("4 0-99 200", "4 0-99 200"),
        ("3 0-99", ""),
        ("4", ""),
        ("4 0-99; 10 0-50", "10 0-50"),
        ("4 0-99; 10", ""),  # it has lost its slots since then
    ],
)
def test_whether_others_know_a_promotion_after_epoch_3(claims, promotion):
    assert verdict_of("decide_by_claims", 3, lines(claims)) == (f"promoted {promotion}" if promotion else "replica")


@pytest.mark.parametrize(
    ("primaries", "replicas", "peer", "state"),
    [
        ("me:1", "b:1 a:1", "s2,2,id", "ready"),
        ("me:1", "a:1", "", "alone"),
        ("me:1", "b:1", "s2,2,id", "blind"),
        ("me:1", "a:2", "", "blind"),
        ("b:1", "a:1", "s2,2,id", "busy"),
        ("", "", "", "busy"),
    ],
)
def test_whether_a_sentinel_can_vote_for_node_a(primaries, replicas, peer, state):
    assert shell('voter_state a "$@"', primaries, replicas, peer) == state


def ready(sentinel: str, epoch: int = 4, calm_ms: int = 900) -> str:
    return f"ready {sentinel} {epoch} {calm_ms} id s9,2,id *,0"


@pytest.mark.parametrize(
    ("voters", "quorum", "verdict"),
    [
        ([ready("s1"), ready("s2")], 2, "epoch 5"),
        ([ready("s1", 9), ready("s2", 10), "blind s3 20"], 2, "epoch 11"),
        ([ready("s1", 0), ready("s2", 0), "alone s3"], 2, "epoch 1"),
        ([ready("s1"), ready("s2"), "busy s3"], 2, "refrain"),
        ([ready("s1"), "alone s2", "blind s3"], 1, "refrain"),
        ([ready("s1"), ready("s2")], 3, "refrain"),
        ([], 2, "refrain"),
    ],
)
def test_whether_a_node_asks_for_votes(voters, quorum, verdict):
    assert verdict_of("decide_on_election", "\n".join(voters), QUORUM=quorum) == verdict


@pytest.mark.parametrize(
    ("votes", "quorum", "verdict"),
    [
        ([ready("s1", calm_ms=1200), ready("s2", calm_ms=900)], 2, "won 10900"),
        ([ready("s1"), ready("s2"), ready("s3", calm_ms=-5)], 3, "won 9995"),
        ([ready("s1"), ready("s2")], 3, "lost"),
        ([ready("s1")], 1, "lost"),
        ([], 2, "lost"),
        ([ready("s1"), ready("s2"), "busy s3"], 2, "busy"),
    ],
)
def test_whether_votes_that_were_asked_for_at_10000_ms_give_a_mandate(votes, quorum, verdict):
    assert verdict_of("decide_by_votes", "\n".join(votes), 10000, QUORUM=quorum) == verdict


@pytest.mark.parametrize(
    ("copies", "decided_copies", "free_kb", "verdict"),
    [
        (3, 3, 300, "keep"),
        (4, 1, 400, "delete"),
        (9, 0, 900, "keep"),
        (3, 1, 299, "delete"),
        (3, 0, 299, "keep"),
        (1, 0, 100, "keep"),
        (1, 0, 0, "keep"),
    ],
)
def test_which_kept_copy_is_deleted_beside_100_kb_of_live_files(copies, decided_copies, free_kb, verdict):
    assert verdict_of("decide_on_pruning", copies, decided_copies, free_kb, 100) == verdict


@pytest.mark.parametrize(
    ("had_save_points", "was_persistent", "is_persistent", "verdict"),
    [
        ("yes", "no", "no", "leave"),
        ("", "yes", "no", "leave"),
        ("", "", "no", "leave"),
        ("", "no", "yes", "set-aside-silently"),
        ("no", "no", "yes", "set-aside-silently"),
        ("no", "yes", "no", "set-aside"),
        ("no", "", "no", "set-aside"),
        ("no", "yes", "yes", "leave"),
    ],
)
def test_whether_a_snapshot_without_a_log_is_outdated(had_save_points, was_persistent, is_persistent, verdict):
    assert verdict_of("decide_on_snapshot_without_log", had_save_points, was_persistent, is_persistent) == verdict


@pytest.mark.parametrize(
    ("last_written", "has_save_points", "verdict"),
    [
        ("no-manifest", "no", "leave"),
        ("snapshot", "yes", "leave"),
        ("manifest", "", "leave"),
        ("snapshot", "no", "set-aside"),
        ("manifest", "no", "set-aside-silently"),
    ],
)
def test_whether_a_snapshot_beside_a_log_is_outdated(last_written, has_save_points, verdict):
    assert verdict_of("decide_on_snapshot_beside_log", last_written, has_save_points) == verdict
