import socket

from topologies.util.tcp_sockets import ESTABLISHED, LISTEN, TcpSocket, local_sockets, parse_sockets

REST = "00000000:00000000 00:00000000 00000000 0 0"
TABLES = f"""\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A {REST} 11 1
cat: /proc/net/tcp6: No such file or directory, and some more words
   0: 0000000000000000FFFF00000100007F:18EB 000000FD000000000000000005000000:C350 01 {REST} 12 1
"""


def test_ipv4_ipv6_and_mapped_addresses_are_read():
    assert parse_sockets(TABLES) == [
        TcpSocket("127.0.0.1", 8080, "0.0.0.0", 0, LISTEN, "11"),  # noqa: S104
        TcpSocket("127.0.0.1", 6379, "fd00::5", 50000, ESTABLISHED, "12"),
    ]


def test_a_listener_and_its_client_are_found_in_the_kernel():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        found = {(entry.local_address, entry.local_port, entry.state) for entry in local_sockets()}
        assert {(*server.getsockname(), LISTEN), (*client.getsockname(), ESTABLISHED)} <= found
