"""The files of nodes on another machine are followed like those on a volume, also across broken connections."""

import socket
from collections.abc import Iterator
from pathlib import Path
from socketserver import ThreadingTCPServer
from threading import Thread

import pytest

from tests.unit.backup.point_in_time.test_archive import HISTORY, Fleets, Server, the_archive
from tests.unit.observations import inventory_of
from topologies.backup.point_in_time import file_server, follow_nodes, node_files
from topologies.backup.point_in_time.node_files import ConnectionLost, HostFiles, RemoteFiles
from topologies.backup.point_in_time.restore_plan import RoleRecord
from topologies.security.certificate_authority import issue, new_authority
from topologies.stack.inventory import Access, Credentials

PASSWORD = "of the agent"
ANYWHERE = "127.0.0.1"


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[HostFiles]:
    """A file server of this process, for the nodes below `tmp_path`."""
    authority = new_authority("shop")
    for name, text in {"backup/files.password": PASSWORD, "node-1/tls.pem": issue(authority, "node-1", [ANYWHERE])}.items():
        (tmp_path / "config" / name).parent.mkdir(parents=True)
        (tmp_path / "config" / name).write_text(text)
    monkeypatch.setattr(file_server, "CONFIG", tmp_path / "config")
    monkeypatch.setattr(file_server, "NODES", tmp_path / "nodes")
    monkeypatch.setattr(node_files, "SILENT_SECONDS", 0.0)
    with ThreadingTCPServer((ANYWHERE, 0), file_server.Connection) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        found = HostFiles((ANYWHERE, server.server_address[1]), PASSWORD, authority.certificates)
        yield found
        found.close()
        server.shutdown()


def test_a_node_on_another_machine_is_followed_through_a_rewrite_and_a_broken_connection(
    tmp_path: Path, host: HostFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(follow_nodes, "Fleet", Fleets)
    server = Server(tmp_path / "nodes" / "node-1")
    follower = follow_nodes.NodeFollower(
        Access(inventory=inventory_of("standalone"), credentials=Credentials.of({})), tmp_path / "archive"
    )
    follower._files = {"node-1": RemoteFiles(host, "node-1")}

    def step(second: int) -> list[str]:
        answer = follow_nodes.NodeAnswer(second, second, RoleRecord(second, primary=True), HISTORY)
        follower._fleet.answer = answer  # type: ignore[attr-defined]
        return follower.step()

    assert step(1010) == []
    server.write(1020, b"1")
    assert step(1021) == []
    server.rewrite(1021)
    server.write(1030, b"2")
    assert step(1031) == []
    host.close()
    with monkeypatch.context() as outage:
        outage.setattr(host, "_connect", lambda: socket.create_connection((ANYWHERE, 1)))
        for second in range(1032, 1040):
            assert "cannot be archived" in step(second)[0]
    server.write(1040, b"3")
    assert step(1041) == []
    (found,) = the_archive(tmp_path)
    assert [(one.first, one.last) for one in found.increments] == [(1020, 1020), (1030, 1040)]
    assert [(look.at, look.primary) for look in found.looks] == [(1010, True), (1031, False), (1041, True)], "one for the outage"


def test_an_open_file_is_never_taken_for_one_of_a_later_connection(tmp_path: Path, host: HostFiles) -> None:
    folder = tmp_path / "nodes" / "node-1" / "appendonlydir"
    folder.mkdir(parents=True)
    for name in ("a", "b"):
        (folder / name).write_text(name)
    files = RemoteFiles(host, "node-1")
    first = files.open("a")
    assert first.read(9, 0) == b"a"
    host.close()
    assert files.open("b").read(9, 0) == b"b"
    with pytest.raises(ConnectionLost):
        first.read(9, 0)


def test_nobody_reads_without_the_password_or_outside_of_the_folder(tmp_path: Path, host: HostFiles) -> None:
    (tmp_path / "nodes" / "node-1" / "appendonlydir").mkdir(parents=True)
    (tmp_path / "nodes" / "secret").write_text("secret")
    with pytest.raises(FileNotFoundError):
        RemoteFiles(host, "node-1").head("../../secret")
    stranger = HostFiles(host._address, "another", host._ca)
    with pytest.raises(ConnectionLost):
        RemoteFiles(stranger, "node-1").inode("x")
