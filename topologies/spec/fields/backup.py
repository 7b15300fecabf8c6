"""The `backup:` section of a spec: schedule, repository and retention."""

import re
import ssl
from datetime import datetime
from pathlib import Path
from typing import Annotated, Literal
from zoneinfo import ZoneInfo

from cronsim import CronSim, CronSimError
from pydantic import AfterValidator, BaseModel, ConfigDict, Field, field_validator

from topologies.remedies import Remedy
from topologies.spec.fields.sizes import Bytes
from topologies.spec.time_zones import time_zone
from topologies.util.byte_sizes import MIB
from topologies.util.user_files import read_pem

VOLUME = "volume"
"""The default repository: a Docker volume of the stack, which `pulumi destroy` does not delete."""
REST = "rest:"
SFTP = "sftp:"
AZURE = "azure:"
"""Debian's restic lacks it. Stored specs may have it, so it is a check that refuses it."""
REMOTE = ("s3:", REST, SFTP, AZURE, "b2:")
DAILY, NEVER = "0 3 * * *", "never"
PEM_BEGIN = "-----BEGIN CERTIFICATE-----"
ARCHIVE_FOLDER = "point-in-time"
AOF_TIMESTAMPS = "aof-timestamp-enabled"
"""The server parameter that writes the time into append-only files, so that they can be cut at any second."""
_LOGIN = re.compile(r"//[^/@]*:[^/@]*@")
_ANY_MOMENT = datetime(2026, 1, 1)
CRON_FIELDS = 5


def _cron(value: str) -> str:
    try:
        # cronsim accepts a sixth field for seconds, which could start a backup every second.
        if len(value.split()) != CRON_FIELDS:
            raise CronSimError(f"it has {len(value.split())} fields instead of {CRON_FIELDS}")
        CronSim(value, _ANY_MOMENT)
    except CronSimError as error:
        raise ValueError(
            f"is not a cron expression ({error}); write minute, hour, day, month, weekday, for example '0 3 * * *'"
        ) from None
    return value


def _location(value: str) -> str:
    if value == VOLUME:
        return value
    if value.startswith(REMOTE):
        if _LOGIN.search(value):
            store = Remedy.STORE_SECRET(None, "RESTIC_REST_PASSWORD")
            raise ValueError(f"holds a password; leave it out and store it: {store.command()} (its value on stdin)")
        return value
    if not value.startswith("/"):
        raise ValueError(
            f"is not a repository; use {VOLUME}, an absolute path on the Docker host, or a remote one as restic writes it: "
            "s3:https://host/bucket, rest:https://host:8000/, sftp:user@host:/path, b2:bucket"
        )
    if ":" in value or not value.strip("/"):
        raise ValueError("cannot be mounted into a container; use a folder for backups alone, without a colon in its name")
    return value


def _certificates(value: str) -> str:
    """Resolve a PEM file, or PEM text, to the text, because agents and jobs cannot read this machine's files."""
    text = value
    if PEM_BEGIN not in value:
        try:
            text = read_pem(Path(value).expanduser())
        except (OSError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) else "no text"
            raise ValueError(
                f"cannot be read ({reason}); name a PEM file, relative to the project's folder, or absolute"
            ) from None
    try:
        ssl.create_default_context(cadata=text)
    except (ssl.SSLError, TypeError):  # TypeError: the text in the spec is not ASCII
        raise ValueError("holds no certificate; use a PEM file, which begins with -----BEGIN CERTIFICATE-----") from None
    return text


def beside(location: str) -> str:
    """The repository of the point-in-time archive: a folder beside the backups."""
    if location.startswith("b2:") and ":" not in location.removeprefix("b2:"):
        return f"{location}:{ARCHIVE_FOLDER}"
    return f"{location}{'' if location.endswith(('/', ':')) else '/'}{ARCHIVE_FOLDER}" + (
        "/" if location.startswith(REST) else ""
    )


Certificates = Annotated[str, AfterValidator(_certificates)]
RepositoryLocation = Annotated[str, AfterValidator(_location)]
Cron = Annotated[str, AfterValidator(_cron)]


class _Section(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)


class Retention(_Section):
    """Which backups are kept: those that at least one rule keeps, and always the last one that was verified."""

    last: int = Field(7, ge=1, le=10_000, description="number of newest backups")
    hourly: int = Field(0, ge=0, le=10_000, description="the last backup of each hour, for this number of hours with a backup")
    daily: int = Field(7, ge=0, le=10_000, description="the last backup of each day, for this number of days with a backup")
    weekly: int = Field(
        4, ge=0, le=10_000, description="the last backup of each ISO week, for this number of weeks with a backup"
    )
    monthly: int = Field(6, ge=0, le=10_000, description="the last backup of each month, for this number of months with a backup")
    window_hours: int = Field(0, ge=0, le=87_600, description="every backup of the last hours, and the one before them")
    point_in_time_hours: int = Field(168, ge=1, le=87_600, description="how far back point-in-time recovery reaches")


class BackupObjectives(_Section):
    """Recovery objectives, checked by `status`, rehearsals and drills."""

    rpo_seconds: float | None = Field(
        None, gt=0, allow_inf_nan=False, description="maximum age of the newest complete backup; default: not checked"
    )
    rto_seconds: float | None = Field(
        None,
        gt=0,
        allow_inf_nan=False,
        description="maximum time of a rehearsal until writes are accepted; default: not checked",
    )
    rehearsal_hours: float | None = Field(
        None,
        gt=0,
        allow_inf_nan=False,
        description="maximum age of the last successful rehearsal; older is a problem in `status`; default: not checked",
    )
    lag_seconds: float = Field(
        15,
        gt=0,
        allow_inf_nan=False,
        description="with `point_in_time`: maximum lag of the archive in the repository; more is a problem in `status`",
    )


class BackupSettings(_Section):
    """Backups of one stack. This section turns on a daily backup. Without it, backups are made by command only."""

    schedule: Cron | None = Field(
        DAILY, description="cron expression for backups; with `never`, they are made only by `backup create`"
    )
    time_zone: str = Field("UTC", description="time zone of the schedules, and of the days, weeks and months of the retention")
    rehearsal: Cron | None = Field(
        None,
        description="cron expression for rehearsals. Call `backup rehearse --if-due` regularly, for example every hour, on the "
        "machine that runs Pulumi",
    )
    repository: RepositoryLocation = Field(
        VOLUME,
        description="`volume` (a Docker volume of the stack, which `down` leaves alone), an absolute path on the Docker host, "
        "or a remote one as restic writes it: `s3:…`, `rest:…`, `sftp:…`, `b2:…`. It must hold no password: store "
        "that with `backup secret`",
    )
    ca: Certificates | None = Field(
        None,
        description="PEM file with the certificates of a private CA, or a self-signed one, for a `rest:https:` or `s3:https:` "
        "repository. The path is absolute or relative to the project's folder. It replaces the system's CAs",
    )
    source: Literal["replica", "primary"] = Field(
        "replica", description="which node of a shard is read; without a replica in sync it is the primary"
    )
    max_lag_seconds: int = Field(
        10,
        ge=1,
        le=3600,
        description="how long a backup waits for a replica to get all acknowledged writes; after that, the primary is read",
    )
    pause_milliseconds: int = Field(
        0,
        ge=0,
        le=60_000,
        description="longest pause of writes to back up all shards at the same moment. With 0 there is no pause, and the "
        "manifest states the skew",
    )
    rate_limit: Annotated[Bytes, Field(ge=MIB)] | None = Field(
        None,
        description="read limit per second for all shards together, for example `40mb`; default: no limit",
    )
    max_shrink_percent: int = Field(
        50,
        ge=1,
        le=100,
        description="a backup that has shrunk by more is suspect, and displaces no earlier one; 100 turns the check off",
    )
    point_in_time: bool = Field(
        False, description="archive every write continuously, so that any second can be restored; needs append-only files"
    )
    retention: Retention = Retention()
    objectives: BackupObjectives = BackupObjectives()

    @field_validator("schedule", mode="before")
    @classmethod
    def _never(cls, schedule: object) -> object:
        return None if str(schedule).strip().lower() == NEVER else schedule

    @property
    def is_remote(self) -> bool:
        return self.repository.startswith(REMOTE)

    @property
    def is_folder(self) -> bool:
        return self.repository.startswith("/")

    @property
    def needs_agent(self) -> bool:
        """Whether the stack needs the backup agent."""
        return self.schedule is not None or self.point_in_time

    @property
    def zone(self) -> ZoneInfo:
        """The time zone, from this machine's database. Code in containers uses `JobContext.zone` instead."""
        return time_zone(self.time_zone)
