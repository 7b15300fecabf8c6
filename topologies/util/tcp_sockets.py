"""Reads the kernel's tables of TCP sockets, /proc/net/tcp and /proc/net/tcp6."""

import sys
from collections.abc import Iterable
from functools import lru_cache
from ipaddress import IPv6Address, ip_address
from pathlib import Path
from typing import NamedTuple

TABLES = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))
ESTABLISHED, LISTEN = "01", "0A"


class TcpSocket(NamedTuple):
    local_address: str
    local_port: int
    remote_address: str
    remote_port: int
    state: str
    inode: str


def local_sockets() -> list[TcpSocket]:
    """The sockets of this network namespace; none where there is no /proc."""
    return parse_sockets("".join(table.read_text() for table in TABLES if table.exists()))


def parse_sockets(tables: str) -> list[TcpSocket]:
    """Headings and other lines that describe no socket are skipped."""
    sockets = []
    for fields in map(str.split, tables.splitlines()):
        if len(fields) >= 10 and fields[0].removesuffix(":").isdigit():
            sockets.append(TcpSocket(*_read_end(fields[1]), *_read_end(fields[2]), state=fields[3], inode=fields[9]))
    return sockets


def listening_ports(sockets: Iterable[TcpSocket]) -> set[int]:
    return {entry.local_port for entry in sockets if entry.state == LISTEN}


@lru_cache(maxsize=1024)
def _read_address(digits: str) -> str:
    """The kernel prints each 32-bit word in the machine's own byte order."""
    words = (int(digits[start : start + 8], 16) for start in range(0, len(digits), 8))
    address = ip_address(b"".join(word.to_bytes(4, sys.byteorder) for word in words))
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        return str(address.ipv4_mapped)
    return str(address)


def _read_end(text: str) -> tuple[str, int]:
    digits, port = text.split(":")
    return _read_address(digits), int(port, 16)
