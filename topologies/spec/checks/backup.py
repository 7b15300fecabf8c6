"""Backups: what they need from other fields."""

import functools
from collections.abc import Iterator
from zoneinfo import available_timezones

from topologies.spec.fields.backup import AOF_TIMESTAMPS, AZURE, REMOTE
from topologies.spec.fields.stack import Spec
from topologies.spec.problems import SpecFinding, refuse, warn

NO_PLACE = {"localtime", "Factory"}
"""Names that mean another zone on each machine, or none."""


@functools.cache
def known_time_zones() -> frozenset[str]:
    """The names on this machine, for which Python reads hundreds of files."""
    return frozenset(available_timezones() - NO_PLACE)


def is_time_zone(name: str) -> bool:
    return name == "UTC" or name in known_time_zones()  # most specs have that default, and need not wait for the list


def time_zone(spec: Spec) -> Iterator[SpecFinding]:
    """Checked here and not when a spec is read again: the inventory may be read on a machine that knows fewer zones."""
    name = spec.backup.time_zone
    if not is_time_zone(name):
        yield refuse("backup.time_zone", name, "which is not a time zone", "write for example UTC or Europe/Berlin")


def point_in_time(spec: Spec) -> Iterator[SpecFinding]:
    """Point-in-time recovery needs append-only files with timestamps."""
    path = "backup.point_in_time"
    if not spec.backup.point_in_time:
        return
    if not spec.uses_aof:
        reason = f"but with persistence.policy {spec.persistence.policy} there are no append-only files to archive"
        yield refuse(path, True, reason, "use persistence.policy aof or both, or remove it", "persistence.policy")
    if str(spec.parameters.get(AOF_TIMESTAMPS, "yes")).lower() in ("no", "false"):
        yield refuse(f"parameters.{AOF_TIMESTAMPS}", False, f"but {path} needs the times in the files", "remove it", path)


def repository_kind(spec: Spec) -> Iterator[SpecFinding]:
    places = {"backup.repository": spec.backup.repository}
    if spec.restore_from:
        places["restore_from.repository"] = spec.restore_from.repository
    for path, place in places.items():
        if place.startswith(AZURE):
            reason = "but Debian's restic, which makes the backups, cannot reach Azure"
            yield refuse(path, place, reason, "use a repository with s3:, rest:, sftp: or b2:, or a folder")


def certificate_authority(spec: Spec) -> Iterator[SpecFinding]:
    """Certificates are checked on HTTPS connections only."""
    place = spec.backup.repository
    if spec.backup.ca and not (place.startswith(REMOTE) and "https:" in place):
        reason = f"but the repository {place} is not reached by HTTPS"
        yield warn("backup.ca", "(certificates)", reason, "use a place like rest:https://…, or remove it", "backup.repository")


def rehearsal(spec: Spec) -> Iterator[SpecFinding]:
    """Without a schedule there is no agent that keeps the results of rehearsals."""
    if spec.backup.rehearsal and not spec.backup.needs_agent:
        yield warn(
            "backup.rehearsal",
            spec.backup.rehearsal,
            "but with backup.schedule never there is no agent, so `status` cannot tell when it is overdue",
            "give backup.schedule a time",
            "backup.schedule",
        )
