"""The parts of a backup that decide: sources, manifests, the catalogue, settings, restic's failures, the stream of a snapshot."""

import dataclasses
import itertools
import json
import os
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from pydantic import ValidationError

from topologies.backup.job import create
from topologies.backup.job.job_context import JobContext
from topologies.backup.job.protocol import JobSetup
from topologies.backup.job.resource_limits import RateLimit
from topologies.backup.job.shard_snapshots import known_replica
from topologies.backup.job.snapshot_stream import CHUNK_BYTES, LINE_BYTES, SnapshotStream, StreamBroken
from topologies.backup.job.source_nodes import NodeReport, catch_up, choose_sources, slots_served
from topologies.backup.repository.catalogue import entries, find
from topologies.backup.repository.home import STATUS, BackupHome
from topologies.backup.repository.manifest import Manifest, ShardRecord, gaps, make_id, missing_snapshots, skew_seconds
from topologies.backup.repository.restic import NoRepository, Repository, RepositoryEntry, parse_entry
from topologies.errors import Busy, CheckFailed, InvalidInput, ToolkitError, Unreachable
from topologies.operations.reshard.lease import is_valid
from topologies.plan import outputs
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.servers.replies import Persistence, Replication, ServerInfo
from topologies.servers.server_connection import Refused
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util.byte_sizes import MIB

REPOSITORY = Repository("/repository", Path("/nowhere/password"), Path("/nowhere/cache"))


def inventory(topology: str, **fields: object) -> Inventory:
    plan = make_plan(Spec.model_validate({"topology": topology, **fields}), "shop", addressing(7), "0123456789ab")
    return Inventory.model_validate(outputs.inventory(plan, "sha256:feed", "8.0.2"))


def node(role: str, slots: Any = (), primary: NodeEntry | None = None, offset: int = 100, **more: Any) -> NodeReport:
    link = Replication(
        role="primary" if role == "primary" else "replica",
        offset=offset,
        replication_id="a" * 40,
        primary_address=primary.address if primary else None,
        primary_port=primary.port if primary else None,
        link_up=more.get("link_up", True),
        sync_in_progress=False,
    )
    persistence = Persistence(more.get("loading", False), True, True, True, True, False, False, 0)
    info = ServerInfo("redis", "8.0.2", "r", 9, 10, 1000, 0, "noeviction", persistence, link)
    return NodeReport(info, slots, more.get("silent", 0), more.get("has_open_slots", False))


def one_shard(**replica: Any) -> tuple[Inventory, dict[str, NodeReport | ToolkitError]]:
    shop = inventory("replication", replicas=1)
    head = shop.node("node-1")
    return shop, {"node-1": node("primary"), "node-2": node("replica", primary=head, **replica)}


@pytest.mark.parametrize(("offsets", "read"), [([90, 100], "node-2"), ([90], "node-1")], ids=["catches up", "stays behind"])
def test_a_replica_is_read_only_once_it_has_every_acknowledged_write(offsets, read):
    shop, seen = one_shard(offset=90)
    replies = itertools.chain(offsets, itertools.repeat(offsets[-1]))
    replica = SimpleNamespace(node=shop.node("node-2"), ask=lambda _: ["slave", "", 0, "connected", next(replies)])
    fleet = SimpleNamespace(access=SimpleNamespace(inventory=shop), links={"node-2": replica})
    (source,) = catch_up(fleet, choose_sources(seen, shop, "replica", 1), seen, 1, lambda _: None)
    assert (source.node.name, source.acknowledged_offset, source.lag_bytes) == (read, 100, 0)


def test_a_replica_in_sync_is_read_and_not_its_primary() -> None:
    shop, seen = one_shard(offset=90)
    source = choose_sources(seen, shop, "replica", 10)[0]
    assert (source.node.name, source.role, source.lag_bytes) == ("node-2", "replica", 10)


@pytest.mark.parametrize("fault", [{"link_up": False}, {"silent": 11}, {"loading": True}])
def test_the_primary_is_read_when_its_replica_is_not_fit(fault: dict[str, Any]) -> None:
    shop, seen = one_shard(**fault)
    source = choose_sources(seen, shop, "replica", 10)[0]
    assert (source.node.name, source.role, source.lag_bytes) == ("node-1", "primary", 0)


def test_a_spec_can_ask_for_the_primary() -> None:
    shop, seen = one_shard()
    assert choose_sources(seen, shop, "primary", 10)[0].node.name == "node-1"


def test_a_replica_of_somebody_else_is_not_read() -> None:
    shop, seen = one_shard()
    stranger = shop.node("node-2")
    seen["node-2"] = node("replica", primary=stranger)
    assert choose_sources(seen, shop, "replica", 10)[0].node.name == "node-1"


def test_two_primaries_of_one_shard_are_no_source() -> None:
    shop, seen = one_shard()
    seen["node-2"] = node("primary")
    with pytest.raises(CheckFailed, match="one primary, and there are 2"):
        choose_sources(seen, shop, "replica", 10)


def test_a_primary_that_refuses_connections_is_not_called_missing() -> None:
    shop, seen = one_shard()
    seen["node-1"] = Unreachable("node-1: max number of clients reached")
    with pytest.raises(CheckFailed, match="none answers: node-1: max number of clients reached"):
        choose_sources(seen, shop, "replica", 10)


CLUSTER_SLOTS = (((0, 5460),), ((5461, 10922),), ((10923, 16383),))


def cluster() -> tuple[Inventory, dict[str, NodeReport | ToolkitError]]:
    shop = inventory("cluster", replicas=0)
    return shop, {f"node-{shard}-1": node("primary", CLUSTER_SLOTS[shard - 1]) for shard in (1, 2, 3)}


def test_a_shard_that_cannot_be_read_is_named_instead_of_left_out() -> None:
    shop, seen = cluster()
    seen["node-2-1"] = Unreachable("node-2-1 did not answer")
    with pytest.raises(Unreachable, match="shard 2 cannot be read"):
        choose_sources(seen, shop, "replica", 10)


def test_a_shard_that_is_down_is_not_missed_where_a_node_of_another_one_serves_its_slots() -> None:
    shop, seen = cluster()
    shop = inventory("cluster", replicas=1)
    seen |= {"node-2-1": Unreachable("gone"), "node-2-2": Unreachable("gone"), "node-3-2": node("primary", CLUSTER_SLOTS[1])}
    assert [source.node.name for source in choose_sources(seen, shop, "replica", 10)] == ["node-1-1", "node-3-1", "node-3-2"]


def test_a_shard_without_slots_needs_no_snapshot() -> None:
    shop, seen = cluster()
    seen["node-3-1"] = node("primary", ())
    assert [source.node.name for source in choose_sources(seen, shop, "replica", 10)] == ["node-1-1", "node-2-1"]


def test_no_backup_is_begun_while_slots_move() -> None:
    _, seen = cluster()
    assert slots_served(seen) == CLUSTER_SLOTS
    seen["node-1-1"] = node("primary", CLUSTER_SLOTS[0], has_open_slots=True)
    with pytest.raises(CheckFailed, match="node-1-1 are moving"):
        slots_served(seen)


@pytest.mark.parametrize(
    ("lease", "is_moving"), [("1000500", True), ("999000", False), (None, False), (Refused("MOVED 8 10.0.0.1:6379"), False)]
)
def test_slots_that_servers_move_by_themselves_are_noticed(lease: str | Refused | None, is_moving: bool) -> None:
    assert is_valid(lease, "# Server\r\nserver_time_usec:1000000000\r\n") == is_moving


def test_a_backup_that_is_known_to_be_damaged_is_not_restored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    job = JobContext(JobSetup.model_validate({"stack": "shop", "settings": {}}), BackupHome(tmp_path), lambda _: None)
    refuted = entries([*CATALOGUE, snapshot(9, "20260101", "verification", state="failed")], "shop")[0]
    monkeypatch.setattr(job, "find", lambda _: refuted)
    monkeypatch.setattr(job, "damage", lambda entry: "its last verification failed" if entry.is_refuted else "")
    with pytest.raises(CheckFailed, match=r"is damaged: its last verification failed.* Nothing was touched"):
        job.found("latest", to_restore=True)


def test_only_the_beginning_of_an_archive_is_waited_for(tmp_path: Path) -> None:
    """A backup right after `up` must wait, not fail, while the archive initialises its repository."""
    home = BackupHome(tmp_path)

    def create() -> str:
        with home.lock("create"):
            return "created"

    with ThreadPoolExecutor(1) as beside:
        with home.lock("archive"):
            made = beside.submit(create)
            time.sleep(0.1)
            assert not made.done()
        assert made.result(timeout=5) == "created"
    with (
        home.lock("verify"),
        pytest.raises(Busy, match="another job is at work on these backups \\(verify\\)"),
        home.lock("create"),
    ):
        pass


def record(shard: int, slots: Any = (), began: float = 100.0, cut: float = 100.5) -> ShardRecord:
    return ShardRecord(
        shard=shard, slots=slots, source=f"node-{shard}-1", source_role="replica", lag_bytes=0, replication_id="a", offset=1,
        began=began, cut=cut, ended=cut + 1, keys=5, used_memory_bytes=10, bytes=7, sha256="0" * 64, snapshot=f"snap{shard}",
    )  # fmt: skip


def manifest(shards: tuple[ShardRecord, ...], **more: Any) -> Manifest:
    values: dict[str, Any] = {
        "id": "20260101T000000.000Z", "state": "complete", "stack": "shop", "topology": "cluster", "engine": "redis",
        "version": "8.0.2", "began": 100.0, "ended": 103.0, "skew_seconds": 0.1, "consistent": False, "shards": shards,
        "shard_count": 3,
    }  # fmt: skip
    return Manifest(**{**values, **more})


def test_a_whole_set_has_no_gaps_and_a_missing_shard_is_named() -> None:
    whole = tuple(record(number, CLUSTER_SLOTS[number - 1]) for number in (1, 2, 3))
    assert gaps(manifest(whole)) == []
    assert gaps(manifest((whole[0], whole[2]))) == ["shard 2 of 3 is missing from backup 20260101T000000.000Z"]


def test_a_shard_whose_snapshot_is_gone_from_the_repository_is_named() -> None:
    one = manifest(tuple(record(number, CLUSTER_SLOTS[number - 1]) for number in (1, 2, 3)))
    there = {shard.snapshot for shard in one.shards}
    assert missing_snapshots(one, there) == []
    assert "shard 1 of 3 is missing from backup 20260101T000000.000Z" in missing_snapshots(one, set())[0]


def test_slots_in_no_shard_or_in_two_are_gaps() -> None:
    lost = (record(1, ((0, 5000),)), record(2, CLUSTER_SLOTS[1]), record(3, CLUSTER_SLOTS[2]))
    assert gaps(manifest(lost)) == ["slots 5001-5460 are in no shard of backup 20260101T000000.000Z"]
    doubled = (record(1, ((0, 6000),)), record(2, CLUSTER_SLOTS[1]), record(3, CLUSTER_SLOTS[2]))
    assert "540 slots are in two shards" in gaps(manifest(doubled))[0]


def test_a_failed_set_is_never_whole() -> None:
    whole = tuple(record(number, CLUSTER_SLOTS[number - 1]) for number in (1, 2, 3))
    assert "failed: the disk is full" in gaps(manifest(whole, state="failed", reason="the disk is full"))[0]


def test_the_skew_is_an_upper_bound_of_the_time_between_the_cuts() -> None:
    assert skew_seconds((record(1, began=10.0, cut=10.2), record(2, began=10.1, cut=11.0))) == pytest.approx(1.0)
    assert skew_seconds(()) == 0.0


def test_names_of_backups_sort_by_time() -> None:
    assert make_id(0) == "19700101T000000.000Z"
    assert make_id(1.5) < make_id(1.6) < make_id(86400)


def test_two_jobs_with_one_process_id_write_the_same_file_at_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def let_the_other_job_write(_descriptor: int) -> None:
        monkeypatch.undo()
        BackupHome(tmp_path).write("note", "the other job's")

    monkeypatch.setattr("os.fsync", let_the_other_job_write)
    BackupHome(tmp_path).write("note", "the last")
    assert {file.name: file.read_text() for file in tmp_path.iterdir()} == {"note": "the last"}


def test_names_sort_in_the_order_of_making_also_when_the_clock_goes_back(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    home, clock = BackupHome(tmp_path), iter((86400.0, 3600.0, 3600.0, 90000.0))
    monkeypatch.setattr("topologies.backup.repository.home.time.time", lambda: next(clock))
    made = [home.next_id() for _ in range(4)]
    assert made == ["19700102T000000.000Z", "19700102T000000.001Z", "19700102T000000.002Z", "19700102T010000.000Z"]
    home.write(STATUS, '{"last_success": {"id": "19700102T000000.999Z"}}')  # as an earlier release noted it
    monkeypatch.setattr("topologies.backup.repository.home.time.time", lambda: 0.0)
    assert home.next_id() == "19700102T000001.000Z"


def snapshot(number: int, identity: str, kind: str, **tags: str) -> RepositoryEntry:
    return RepositoryEntry(
        f"id{number}", datetime.fromtimestamp(number, UTC), {"stack": "shop", "set": identity, "kind": kind, **tags}
    )


CATALOGUE = [
    snapshot(1, "20260101", "shard", shard="1"),
    snapshot(2, "20260101", "manifest", state="complete"),
    snapshot(3, "20260102", "shard", shard="1"),
    snapshot(4, "20260103", "shard", shard="1"),
    snapshot(5, "20260103", "manifest", state="failed"),
    snapshot(6, "20260101", "verification", state="passed"),
    snapshot(7, "20260101", "digest", state="passed"),
    dataclasses.replace(snapshot(8, "20260104", "manifest", state="complete"), tags={"stack": "other", "set": "20260104"}),
]


def test_the_catalogue_tells_complete_failed_and_unfinished_sets_apart() -> None:
    found = entries(CATALOGUE, "shop")
    assert [(entry.id, entry.state) for entry in found] == [
        ("20260101", "complete"), ("20260102", "unfinished"), ("20260103", "failed"),
    ]  # fmt: skip
    assert found[0].verified == datetime.fromtimestamp(6, UTC)
    assert found[1].verified is None
    assert [entry.digest for entry in found] == ["id7", None, None]


def test_a_backup_that_was_whole_once_and_is_damaged_now_does_not_count_as_verified() -> None:
    damaged = entries([*CATALOGUE, snapshot(9, "20260101", "verification", state="failed")], "shop")[0]
    assert (damaged.verified, damaged.is_refuted, damaged.is_proven) == (None, True, False)
    assert not entries(CATALOGUE, "shop")[0].is_refuted


def test_latest_is_the_newest_that_can_be_restored() -> None:
    found = entries(CATALOGUE, "shop")
    assert find(found, "latest").id == "20260101"
    with pytest.raises(CheckFailed, match="20260103 is failed"):
        find(found, "20260103")
    with pytest.raises(CheckFailed, match="20260102 is unfinished"):
        find(found, "20260102")
    with pytest.raises(InvalidInput, match="stands for 3 backups"):
        find(found, "2026")
    with pytest.raises(InvalidInput, match="no complete backup"):
        find([], "latest")


def test_times_of_restic_are_read_with_nanoseconds_and_zones() -> None:
    told = {"id": "a", "time": "2026-11-26T23:34:26.123456789+01:00", "tags": ["stack=shop", "plain"]}
    assert parse_entry(told).time == datetime.fromisoformat("2026-11-26T23:34:26.123456+01:00")
    assert parse_entry({"id": "a", "time": "2026-11-26T23:34:26.1Z"}).time.microsecond == 100_000
    assert parse_entry({"id": "a", "time": "2026-11-26T23:34:26Z"}).time.tzinfo is not None


@pytest.mark.parametrize(
    ("code", "words", "doing", "kind"),
    [
        (10, "Fatal: repository does not exist", "cat", NoRepository),
        (11, "unable to create lock", "prune", Busy),
        (12, "wrong password or no key found", "cat", Unreachable),
        (1, "Fatal: write: no space left on device", "backup", Unreachable),
        (1, "dial tcp: connection refused", "snapshots", Unreachable),
        (-9, "", "dump", Unreachable),
    ],
)
def test_a_failure_of_restic_becomes_a_sentence_and_a_code(code: int, words: str, doing: str, kind: type[ToolkitError]) -> None:
    error = REPOSITORY.explain(code, words, doing)
    assert type(error) is kind
    assert "/repository" in str(error)


@pytest.mark.parametrize("mounted", ["/srv/backups", "volume redis-shop-repository"])
def test_messages_name_the_place_that_the_user_has_and_not_its_mount_point(mounted):
    archive = Repository("/repository/point-in-time", Path("/nowhere"), None, mounted=mounted).without_cache()
    assert f"at {mounted}/point-in-time is full" in str(archive.explain(1, "write: no space left on device", "backup"))
    assert f"open {mounted}/config: I/O" in str(archive.explain(1, "open /repository/config: I/O error", "backup"))
    remote = Repository("rest:https://host/repository", Path("/nowhere"), None, mounted=mounted)
    assert remote.place == remote.location


def test_an_interruption_that_an_earlier_release_has_stored_is_told_in_words():
    assert manifest((), state="failed", reason="KeyboardInterrupt").reason == "the run was interrupted"


def test_a_prune_that_finds_no_room_is_not_told_to_prune() -> None:
    words = "unable to create lock in backend: write: no space left on device"
    assert "backup prune" in str(REPOSITORY.explain(1, words, "backup"))
    assert str(REPOSITORY.explain(1, words, "prune")).endswith("is full; free a few megabytes there by other means")


@pytest.mark.parametrize("doing", ["dump", "check"])
@pytest.mark.parametrize("words", ["open data/0b: no such file or directory", "file is too short", "words of a later restic"])
@pytest.mark.parametrize(("answers", "kind"), [(True, CheckFailed), (False, Unreachable)])
def test_what_a_repository_that_answers_does_not_deliver_is_damaged(monkeypatch, doing, words, answers, kind):
    monkeypatch.setattr(Repository, "answers", lambda _: answers)
    error = REPOSITORY.explain(1, json.dumps({"message_type": "error", "error": {"message": words}}), doing)
    assert type(error) is kind and words in str(error)


@pytest.mark.parametrize(
    ("field", "value", "said"),
    [
        ("schedule", "0 25 * * *", "not a cron expression"),
        ("schedule", "daily", "not a cron expression"),
        ("repository", "backups", "absolute path"),
        ("repository", "scp:joe@host:/backups", "absolute path"),
        ("repository", "rest:https://joe:secret@host/", "holds a password"),
        ("repository", "/srv/a:b", "cannot be mounted"),
        ("repository", "/", "cannot be mounted"),
        ("rate_limit", "40 boxes", "is not a size"),
        ("rate_limit", "1kb", "greater than or equal to 1048576"),
    ],
)
def test_settings_that_cannot_work_are_refused(field: str, value: str, said: str) -> None:
    with pytest.raises(ValidationError, match=said):
        BackupSettings.model_validate({field: value})


def test_settings_survive_the_way_through_the_inventory() -> None:
    given = {"schedule": "0 3 * * *", "repository": "rest:http://host:8000/", "rate_limit": "40mb"}
    settings = BackupSettings.model_validate(given)
    assert settings.rate_limit == 40 * 1024**2
    assert BackupSettings.model_validate(settings.model_dump(mode="json")) == settings
    assert inventory("cluster").spec["backup"] == BackupSettings(schedule=None).model_dump(mode="json")


SMALL_BYTES = 4096
ASKED: list[bytes] = []
"""The requests that the fake servers received."""


@contextmanager
def server(answers: list[bytes], body: bytes) -> Iterator[tuple[str, int]]:
    """A server that answers each request with the next of `answers`, then sends `body` and closes."""
    listening = socket.create_server(("127.0.0.1", 0))

    def serve() -> None:
        connection, _ = listening.accept()
        with connection:
            for answer in answers:
                ASKED.append(connection.recv(4096))
                connection.sendall(answer)
            for at in range(0, min(len(body), SMALL_BYTES), 7):  # in small pieces, so that every boundary is cut somewhere
                connection.sendall(body[at : min(at + 7, SMALL_BYTES)])
            connection.sendall(body[SMALL_BYTES:])

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    try:
        yield listening.getsockname()
    finally:
        listening.close()
        thread.join(5)


OK = [b"+OK\r\n", b"+OK\r\n", b"+OK\r\n", b"+FULLRESYNC " + b"f" * 40 + b" 1234\r\n"]
NODE = inventory("standalone").node("node-1")
MARK = b"0123456789" * 4


def received(answers: list[bytes], body: bytes, rate_limit: RateLimit | None = None) -> tuple[bytes, int]:
    with server(answers, body) as address, SnapshotStream(NODE, "backup", "secret", address, rate_limit=rate_limit) as stream:
        begun = stream.begin()
        return b"".join(bytes(chunk) for chunk in stream.chunks(lambda: None)), begun.offset


@pytest.mark.parametrize("content", [b"", b"REDIS0012", bytes(range(256)) * 9, os.urandom(3 * CHUNK_BYTES + 17)])
def test_a_snapshot_comes_whole_with_and_without_a_known_length(content: bytes) -> None:
    assert received(OK, b"\n\n$EOF:" + MARK + b"\r\n" + content + MARK) == (content, 1234)
    assert received(OK, b"\n$%d\r\n" % len(content) + content + b"*1\r\n") == (content, 1234)


def test_a_snapshot_that_is_paced_is_read_in_small_portions_and_comes_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    sizes: list[int] = []
    monkeypatch.setattr(RateLimit, "took", lambda _, size: sizes.append(size))
    rate_limit, content = RateLimit(8 * MIB), os.urandom(MIB)
    assert received(OK, b"\n$EOF:" + MARK + b"\r\n" + content + MARK, rate_limit) == (content, 1234)
    assert max(sizes) <= rate_limit.portion_bytes
    assert sum(sizes) >= MIB - LINE_BYTES  # the head came together with the first bytes


@pytest.mark.parametrize("body", [b"$EOF:" + MARK + b"\r\nREDIS", b"$100\r\nREDIS", b"$EOF:short\r\nx", b"-LOADING\r\n", b""])
def test_a_snapshot_that_ends_early_is_broken(body: bytes) -> None:
    with pytest.raises(StreamBroken):
        received(OK, body)


def test_a_stack_that_is_closed_for_a_restore_is_busy_and_no_backup_has_failed() -> None:
    with pytest.raises(Busy, match="closed for a restore"):
        received([*OK[:3], b"-NOPERM User backup has no permissions to run the 'psync' command\r\n"], b"")


def test_a_refusal_is_told_with_the_servers_words() -> None:
    with pytest.raises(StreamBroken, match="refused PSYNC: NOMASTERLINK"):
        received([*OK[:3], b"-NOMASTERLINK Can't SYNC while not connected with my master\r\n"], b"")


@pytest.mark.parametrize(
    ("place", "is_told"), [("sftp:joe@host:/backups", True), ("rest:https://host/", False), ("/repository", False)]
)
def test_only_a_host_that_is_known_is_spoken_to_over_sftp(place: str, is_told: bool) -> None:
    words = " ".join(Repository(place, Path("/backup/password"), Path("/backup/cache"))._command(["snapshots"]))
    told = ("StrictHostKeyChecking=yes", "UserKnownHostsFile=/backup/ssh_known_hosts", "-i /backup/ssh_key", "BatchMode=yes")
    assert all((word in words) == is_told for word in told)


@pytest.fixture
def patient_restic(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Put a fake restic on PATH that reports a refused connection and then hangs."""
    (tmp_path / "restic").write_text("#!/bin/sh\necho 'Load(<config/>) failed: connection refused' >&2; exec sleep 30\n")
    (tmp_path / "restic").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(
        "topologies.backup.repository.restic.REACH_SECONDS", 2.0
    )  # enough for the fake restic to print its error, even on a busy machine


@pytest.mark.usefixtures("patient_restic")
def test_a_repository_that_does_not_answer_is_given_up_and_named_with_its_last_word(tmp_path: Path) -> None:
    with pytest.raises(Unreachable, match=r"rest:http://127\.0\.0\.1:1/ did not answer within 2 s: .*connection refused"):
        Repository("rest:http://127.0.0.1:1/", tmp_path / "password", tmp_path / "cache").exists()


@pytest.mark.usefixtures("patient_restic")
def test_a_bucket_that_does_not_exist_holds_no_repository_yet(tmp_path: Path) -> None:
    script = tmp_path / "restic"
    script.write_text(script.read_text().replace("connection refused", "The specified bucket does not exist"))
    assert not Repository("s3:http://127.0.0.1:1/bucket", tmp_path / "password", tmp_path / "cache").exists()


@pytest.mark.usefixtures("patient_restic")
def test_whoever_reads_a_repository_elsewhere_does_not_wait_for_a_quarter_of_an_hour_and_its_key_can_be_exported(
    tmp_path: Path,
) -> None:
    settings = BackupSettings(repository="rest:http://127.0.0.1:1/").model_dump(mode="json")
    session = JobContext(JobSetup.model_validate({"stack": "shop", "settings": settings}), BackupHome(tmp_path), lambda _: None)
    with session.home.ensured_password():
        pass
    with pytest.raises(Unreachable, match="did not answer within"):
        session.entries()
    session.require_password()


SILENT = Unreachable("node-1-1 does not answer")


@pytest.mark.parametrize(
    ("later", "stayed"),
    [
        ([{"node-1-1": SILENT, "node-1-2": node("primary", CLUSTER_SLOTS[0])}], True),
        ([{"node-1-1": SILENT, "node-1-2": node("replica")}] * 2 + [{"node-1-2": node("primary", CLUSTER_SLOTS[0])}], True),
        ([{"node-1-1": node("primary", ((0, 99),)), "node-1-2": node("replica")}], False),
        ([{"node-1-1": SILENT, "node-1-2": node("replica")}], False),
    ],
    ids=["taken over", "taken over after a while", "moved", "nobody takes over"],
)
def test_a_failover_while_a_backup_is_made_is_waited_for_and_a_move_of_slots_is_not(
    later: list[Any], stayed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = list(later)
    monkeypatch.setattr(create, "ask_nodes", lambda *_: answers.pop(0) if len(answers) > 1 else answers[0])
    monkeypatch.setattr(create, "POLL_SECONDS", 0.001)
    monkeypatch.setattr(create, "FAILOVER_SECONDS", 60.0 if stayed else 0.05)  # a busy machine must not cause a timeout
    fleet: Any = None
    assert create._slots_stayed(fleet, inventory("cluster"), (CLUSTER_SLOTS[0],)) is stayed


def test_a_source_that_stops_in_the_middle_costs_one_more_attempt_once_all_shards_can_be_read_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    made = manifest(tuple(record(number, CLUSTER_SLOTS[number - 1]) for number in (1, 2, 3)))
    outcomes: list[Any] = []
    events: list[Any] = []
    unused: Any = None

    def attempt(*_: object, **__: object) -> Manifest:
        events.append("attempt")
        found = outcomes.pop(0)
        if isinstance(found, Exception):
            raise found
        return cast(Manifest, found)

    monkeypatch.setattr(create, "create", attempt)
    monkeypatch.setattr(create, "_await_sources", lambda *_: events.append("waited"))

    def run(*expected: Any) -> Manifest:
        outcomes[:] = expected
        events.clear()
        return create.create_with_retry(unused, unused, unused, lambda: "id", events.append, unused, unused, copies=unused)

    assert run(StreamBroken("node-2 closed the connection"), made) is made
    assert events == ["attempt", "node-2 closed the connection; the backup is repeated", "waited", "attempt"]
    with pytest.raises(StreamBroken, match="two"):
        run(StreamBroken("one"), StreamBroken("two"))
    with pytest.raises(Unreachable, match="the repository is away"):
        run(Unreachable("the repository is away"))
    assert events == ["attempt"], "what was stored already would be stored once more"


def test_whoever_reads_a_primary_goes_by_the_name_of_a_replica_that_sentinels_know() -> None:
    shop = inventory("sentinel", replicas=1)
    head, other = shop.node("node-1"), shop.node("node-2")
    seen = {"node-1": node("primary"), "node-2": node("replica", primary=head, link_up=False)}
    primary = choose_sources(seen, shop, "replica", 10)[0]
    assert known_replica(shop, primary) == (other.address, other.port)
    healthy = choose_sources({**seen, "node-2": node("replica", primary=head)}, shop, "replica", 10)[0]
    assert known_replica(shop, healthy) is None
    assert known_replica(inventory("replication", replicas=1), primary) is None
    ASKED.clear()
    with server([OK[0], *OK], b"") as address, SnapshotStream(NODE, "backup", "secret", address, ("10.7.0.12", 6379)) as stream:
        stream.begin()
    assert b"ip-address\r\n$9\r\n10.7.0.12\r\n$14\r\nlistening-port\r\n$4\r\n6379" in ASKED[1]
