"""Proves that primaries hold the data of a backup, without reading their keys. Pure.

A backup's digest was read from a server that had loaded its files. The same release of the server gets the same data from the
same bytes, so it is enough to see that each node has loaded the file whose checksum was right. Any doubt leaves the proof to the
digest.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from topologies.data.digest import NEVER, Digest, Part
from topologies.servers.replies import expiring_keys, keys_by_database


@dataclass(frozen=True)
class LoadedNode:
    """A primary after its load. `info` has the fields of INFO. `has_checked_file`: the file on its volume is the one that was
    checked, and `is_aof` says whether that is an append-only file."""

    info: Mapping[str, str]
    has_checked_file: bool
    is_aof: bool

    @property
    def keys(self) -> int:
        """In its file, with those that have expired."""
        return int(self.info["rdb_last_load_keys_loaded"]) + int(self.info["rdb_last_load_keys_expired"])

    @property
    def release(self) -> tuple[str, str]:
        name = "valkey" if "valkey_version" in self.info else "redis"
        return name, self.info[f"{name}_version"]


def doubt(digest: Digest, release: tuple[str, str], node: LoadedNode) -> str | None:
    """Why a file with this `digest`, written by this engine and version, does not prove the node's data; None when it does."""
    lasting = sum(keys_by_database(node.info).values()) - expiring_keys(node.info)
    if node.release != release:
        return f"it runs {' '.join(node.release)}, the backup is of {' '.join(release)}"
    if digest.opaque:
        return "the backup has keys of modules"
    if not node.has_checked_file or (node.info["aof_enabled"] == "1") != node.is_aof:
        return "it may have loaded another file"
    if node.info["rdb_changes_since_last_save"] != "0" or node.info["rdb_saves"] != "0":
        return "it was written to"
    # Keys that had expired when the digest was read are in the file, but not in the digest.
    has_keys = node.keys >= digest.all.keys and lasting == digest.parts.get(NEVER, Part()).keys
    if not has_keys or int(node.info["number_of_libraries"]) != len(digest.libraries):
        return "it has another number of keys or function libraries than the digest"
    return None
