"""What a client process gets as one JSON object on its standard input. Credentials too: never in arguments or the environment."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, Literal

from topologies.drills.external.address import Address

Mode = Literal["plain", "wait", "waitaof"]
Discovery = Literal["cluster", "sentinel", "direct", "endpoint", "address"]
"""How clients find the primary: from the slots of a cluster, from sentinels, by asking the nodes, or not at all.

`endpoint` is a stack's own proxy. An `address` is any server or proxy, whose name may lead elsewhere after a failover.
"""


@dataclass(frozen=True)
class DataNode:
    """Its name, and where the clients reach it."""

    name: str
    host: str
    port: int


@dataclass(frozen=True)
class LaneSettings:
    """One client with its lane; `key` is the prefix of its keys."""

    lane: int
    client: int
    key: str
    slot: int | None = None
    shard: int | None = None


@dataclass(frozen=True, kw_only=True)
class ExternalSettings:
    """What only the clients of an external Redis need.

    A client stops after `most_writes`. Nobody else could remove its keys, so it tries that for `clean_up_seconds` before it ends.
    """

    address: Address
    sentinel_user: str
    database: int
    most_writes: int
    clean_up_seconds: float

    @classmethod
    def from_data(cls, data: Mapping[str, Any]) -> "ExternalSettings":
        return cls(**{**data, "address": Address(**data["address"])})


@dataclass(frozen=True)
class ClientSettings:
    """One client process with a thread and a connection per lane, each with `rate` requests per second (0: as fast as
    answers come). With `closed_loop`, a client that is late does not catch up.

    Mode `wait` asks `acks` replicas for a confirmation after every write, within `acks_ms`; `waitaof` also waits for the
    primary's disk. Every `read_every`-th request is a read (0: none). `remap` maps announced addresses to those that
    clients outside the network reach ("10.0.0.1:6379" -> ["127.0.0.1", 13010]). `ca` are the certificates with which they check
    the servers; without any, the connections are not encrypted. Every second client opens a new connection after
    `reconnect_every` requests (0: never). A client repeats a request that failed for up to `patience_seconds`.
    """

    run: str
    discovery: Discovery
    nodes: tuple[DataNode, ...]
    username: str
    password: str = field(repr=False)
    lanes: tuple[LaneSettings, ...] = ()
    sentinels: tuple[tuple[str, int], ...] = ()
    service: str = ""
    endpoint: tuple[str, int] = ("", 0)
    side: str = "main"
    rate: float = 0.0
    closed_loop: bool = False
    mode: Mode = "plain"
    acks: int = 0
    acks_ms: int = 300
    read_every: int = 10
    retries: int = 0
    connect_timeout: float = 0.5
    request_timeout: float = 0.5
    payload_bytes: int = 0
    remap: Mapping[str, tuple[str, int]] = field(default_factory=dict)
    ca: str = ""
    record: bool = True
    reconnect_every: int = 0
    patience_seconds: float = 0.0
    external: ExternalSettings | None = None

    def to_data(self) -> dict[str, Any]:
        return asdict(self)

    @classmethod
    def from_data(cls, data: Mapping[str, Any]) -> "ClientSettings":
        return cls(
            **{
                **data,
                "nodes": tuple(DataNode(**node) for node in data["nodes"]),
                "lanes": tuple(LaneSettings(**lane) for lane in data["lanes"]),
                "sentinels": tuple((host, port) for host, port in data["sentinels"]),
                "endpoint": tuple(data["endpoint"]),
                "remap": {announced: (host, port) for announced, (host, port) in data["remap"].items()},
                "external": ExternalSettings.from_data(data["external"]) if data.get("external") else None,
            }
        )
