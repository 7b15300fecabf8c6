"""What the caller of a restore can choose."""

from dataclasses import dataclass
from typing import Literal

from topologies.backup.job.run_job import JobContainer

Proof = Literal["files", "digest", "files and digest", "none"]
"""How the data is verified before the stack opens. If the check by files is inconclusive, digests are compared.

With "files and digest" they are always compared, but the times of the result are those of a restore that trusts its files.
"""


@dataclass(frozen=True, kw_only=True)
class RestoreOptions:
    replace: bool = False
    """Give up the data that the stack holds."""
    proof: Proof = "files"
    shard: int | None = None
    """Restore only this shard, while the others go on serving."""
    within_up: bool = False
    """The caller is `pulumi up`, which holds the lock for updates."""
    job: JobContainer | None = None
    """The container that `choose_backup` was given."""
    streams_files: bool = False
    """Send the files through this process, as to several Docker hosts, even if a job could write them. For rehearsals."""
