"""When the next backup and the next rehearsal are due. Pure."""

from datetime import UTC, datetime, timedelta, tzinfo

from cronsim import CronSim

CLOCK_SLACK = timedelta(minutes=1)
BACKUP_GRACE = timedelta(minutes=10)
"""A backup that is due for longer is overdue. The agent waits five minutes if another job is at work."""
REHEARSAL_GRACE = timedelta(hours=2)
"""A rehearsal that is due for longer is overdue, because `rehearse --if-due` should run every hour."""


def next_after(cron: str, zone: tzinfo, moment: datetime) -> datetime:
    """The first scheduled time after `moment`; `cron` is meant in `zone`."""
    # In the hour that autumn repeats, cronsim may answer with a time of its first pass. Times of one zone compare by the clock.
    times = CronSim(cron, moment.astimezone(zone))
    return next(scheduled for scheduled in times if scheduled.timestamp() > moment.timestamp())


def served_until(noted: datetime | None, now: datetime) -> datetime:
    """Until when the schedule was followed: what was noted, or now at the very first start and after the clock went back."""
    return now if noted is None or is_ahead(noted, now) else noted


def is_due(cron: str, zone: tzinfo, served: datetime, now: datetime) -> bool:
    """Whether a scheduled time has passed since `served`; several that were missed count as one."""
    return next_after(cron, zone, served).timestamp() <= now.timestamp()


def is_ahead(moment: datetime, now: datetime) -> bool:
    """Whether a noted moment lies in the future, because the clock went back."""
    return moment > now + CLOCK_SLACK


def rehearsal_due(cron: str, zone: tzinfo, last: float | None, now: datetime) -> datetime | None:
    """When the next rehearsal is due; None: now, because there was none, or because the clock went back. `last` is the Unix
    time of the last one, whether it passed or failed."""
    rehearsed = datetime.fromtimestamp(last, UTC) if last is not None else None
    return None if rehearsed is None or is_ahead(rehearsed, now) else next_after(cron, zone, rehearsed)
