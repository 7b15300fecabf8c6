"""The stack on which the release suite runs each drill of the catalogue. A unit test checks that none is missing or refused."""

from dataclasses import dataclass
from typing import Any

from tests.live.docker_hosts import SPEC, SPEC_WITH_ZONES
from tests.live.two_sites import SOURCE

CLUSTER = {"topology": "cluster", "cluster": {"node_timeout_seconds": 2}}
SENTINEL = {"topology": "sentinel", "sentinel": {"down_after_seconds": 2, "failover_timeout_seconds": 5}}
BACKUP = {"point_in_time": True, "objectives": {"rpo_seconds": 120, "rto_seconds": 120, "lag_seconds": 60}}


@dataclass(frozen=True)
class Place:
    spec: dict[str, Any]
    drills: tuple[str, ...]


PLACES = {
    "cluster": Place(
        CLUSTER,
        (
            "crash-primary", "crash-replica", "hang-primary", "deaf-primary", "mute-primary", "isolate-primary", "lose-majority",
            "reboot-all", "replace-primary", "reshard", "switchover", "power-loss", "crash-process",
        ),
    ),
    "sentinel": Place(
        SENTINEL,
        ("stop-primary", "crash-restart", "restart-all", "rolling-restart", "lose-sentinels", "flapping", "split-replicas"),
    ),
    "replication": Place(
        {"topology": "replication"}, ("crash-takeover", "hang-takeover", "isolate-takeover", "replace-node", "enable-tls")
    ),
    "standalone": Place({"topology": "standalone"}, ("slow-link", "lossy-link", "slow-consumer", "fill-disk")),
    "endpoint": Place({**SENTINEL, "endpoint": {}}, ("crash-endpoint",)),
    "tls": Place({"topology": "replication", "tls": "required"}, ("rotate-passwords", "rotate-certificates", "rotate-ca")),
    "backups": Place({**CLUSTER, "backup": BACKUP}, ("lose-everything", "point-in-time", "lose-one-shard", "corrupt-backup")),
    "sites": Place(SOURCE, ("lose-site",)),
    "hosts": Place(SPEC_WITH_ZONES, ("slow-host", "isolate-host", "reboot-host", "drain-host", "lose-host", "lose-zone")),
    "restarts": Place(
        {**SPEC, "healing": {"steady_seconds": 5}, "backup": {"objectives": {"rpo_seconds": 120, "rto_seconds": 120}}},
        ("restart-host", "shut-down-host", "lose-one-shard"),
    ),
}  # fmt: skip
