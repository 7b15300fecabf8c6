"""Rehearses a restore: into a temporary stack on a network of its own, which is used, measured and removed.

The temporary stack has the shards of the real one, so the restore chooses the method that it would choose there.
"""

import secrets
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext
from typing import Any

import redis

from topologies.backup.job.protocol import ImportKey, Record, Show
from topologies.backup.job.run_job import run_job
from topologies.backup.restore.by_files import FileRestoreResult
from topologies.backup.restore.digest_check import verify_digest
from topologies.backup.restore.into_running_stack import restore
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.restore.slot_layout import copy_slot_layout
from topologies.backup.stack_backups import StackBackups
from topologies.data.copy.copy_snapshots import CopyResult
from topologies.docker.containers import owned_objects
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.tunnel import NoTunnel
from topologies.errors import Busy, CheckFailed, ToolkitError, Undetermined
from topologies.monitoring.operations import mark_operation
from topologies.servers.application_client import application_client
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.stored import stored_spec
from topologies.stack.inventory import Access
from topologies.stack.stack import locks_of
from topologies.throwaway.isolation import copied_spec
from topologies.throwaway.stack import throwaway_stack
from topologies.util.progress import Report

PURPOSE = "rehearsal"
KEY_PURPOSE = "key rehearsal"
ANY_STACK = "any"
"""A placeholder, because the stack's name is known only after the key is decrypted."""
KEYS_TO_TRY = 200


class RehearsalFailed(CheckFailed):
    """`outcome` has what was measured, the `failed_check` and the `reason`."""

    def __init__(self, outcome: dict[str, Any], cause: ToolkitError) -> None:
        super().__init__(f"the rehearsal of backup {outcome['id']} failed: ", cause)
        self.outcome = outcome


@contextmanager
def opened_with_key(key: str, passphrase: str) -> Iterator[StackBackups]:
    """Open backups with an exported key alone, as a new machine would.

    The repository's password and secrets are on a temporary volume meanwhile. Raises InvalidInput for a wrong passphrase.
    """
    client, volume = docker_client(LOCAL_HOST), f"redis-key-{secrets.token_hex(6)}"
    owned_objects.remove_abandoned(client, KEY_PURPOSE, ANY_STACK)
    client.volumes.create(volume, labels=owned_objects.labels(KEY_PURPOSE, ANY_STACK))
    try:
        without_repository = StackBackups(ANY_STACK, BackupSettings(), home=volume, uses_repository=False)
        origin = run_job(without_repository, ImportKey(key, passphrase))
        yield StackBackups(origin.stack, BackupSettings(repository=origin.repository, ca=origin.ca), home=volume)
    finally:
        owned_objects.remove_own(client, KEY_PURPOSE, ANY_STACK)


def rehearse(backups: StackBackups, spec: Mapping[str, Any] | None, backup: str, report: Report) -> dict[str, Any]:
    """Restore `backup` into a temporary stack and use it; returns what was measured, after noting it in the catalogue.

    The temporary stack is made from `spec`, as an inventory has it, or from the one in the backup. Raises RehearsalFailed when
    the restore fails, or takes longer than `backup.objectives.rto_seconds`, Busy while another rehearsal of the stack runs.
    """
    manifest = run_job(backups, Show(backup))

    engine = backups.access.inventory.engine if spec and backups.access else None
    real_spec = spec or manifest.spec
    copied = copied_spec({**real_spec, "objectives": {}}, engine)
    limit = stored_spec(real_spec).backup.objectives.rto_seconds  # an exported key has no objectives
    outcome: dict[str, Any] = {
        "id": manifest.id,
        "stack": manifest.stack,
        "topology": manifest.topology,
        "engine": f"{manifest.engine} {manifest.version}",
        "rto_limit_seconds": limit or None,
    }
    check = "restore"
    began = time.monotonic()
    try:
        with (
            locks_of(backups.access or backups.stack).hold(PURPOSE),
            mark_operation(backups.access.inventory, "rehearsal") if backups.access else nullcontext(),
            throwaway_stack(copied, PURPOSE, backups.stack, report) as temporary,
        ):
            up_seconds = time.monotonic() - began
            if manifest.digest is None:
                verify_digest(backups, temporary.access.inventory, manifest, report)
                manifest = run_job(backups, Show(manifest.id))  # with the digest of each shard
            if backups.access:
                copy_slot_layout(backups.access, temporary.access, report)
            options = RestoreOptions(proof="files and digest", streams_files=bool(real_spec.get("hosts")))
            restore_began = time.monotonic()
            done = restore(backups, temporary.access, manifest, report, options=options)
            if isinstance(done, FileRestoreResult) and done.unproven:
                raise Undetermined(f"its data could not be compared with the digest: {done.unproven}")
            outcome |= _measurements(done, up_seconds, restore_seconds=time.monotonic() - restore_began)
            check = "use"
            _use_as_application(temporary.access)
            check = "time"
            if limit and outcome["rto_seconds"] > limit:
                raise CheckFailed(f"it took {outcome['rto_seconds']:.1f} s, backup.objectives.rto_seconds is {limit:g}")
    except Busy, NoTunnel:  # neither is a failure of this backup
        raise
    except ToolkitError as error:
        outcome |= {"failed_check": check, "reason": str(error)}
        run_job(backups, Record(manifest.id, "rehearsal", "failed", outcome))
        raise RehearsalFailed(outcome, error) from None
    run_job(backups, Record(manifest.id, "rehearsal", "passed", outcome))
    return outcome


def _measurements(done: FileRestoreResult | CopyResult, up_seconds: float, restore_seconds: float) -> dict[str, Any]:
    if isinstance(done, CopyResult):
        method = "keys"
        steps = {"fetched": done.loaded_seconds, "loaded": done.streamed_seconds, "open": restore_seconds}
    else:
        method = "streamed-files" if done.is_streamed else "files"
        steps = {"fetched": done.fetched_seconds, "loaded": done.loaded_seconds, "open": done.open_seconds}
    return {
        "method": method,
        "keys": done.key_count,
        "digest_keys": done.comparison.compared if done.comparison else None,
        "digest_left_out_keys": done.comparison.left_out if done.comparison else None,
        "digest_left_out_fields": done.comparison.left_out_fields if done.comparison else None,
        "up_seconds": round(up_seconds, 3),
        **{f"{step}_seconds": round(seconds, 3) for step, seconds in steps.items()},
        "rto_seconds": round(up_seconds + steps["open"], 3),
    }


def _use_as_application(access: Access) -> None:
    """Write and read as an application does, on every shard; raises CheckFailed if a value differs."""
    client: Any = application_client(access, decode_responses=True)
    try:
        for number in range(KEYS_TO_TRY):
            key = f"rehearsal:{secrets.token_hex(8)}"
            client.set(key, number, ex=60)
            if client.get(key) != str(number):
                raise CheckFailed(f"the restored stack answered {client.get(key)!r} for a key that was set to {number}")
            client.delete(key)
    except redis.RedisError as error:
        raise CheckFailed(f"the restored stack does not serve applications: {error}") from None
    finally:
        client.close()
