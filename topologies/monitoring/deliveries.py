"""Whether the last notification of each receiver arrived, and if not, why. Only Alertmanager's log tells the reason."""

import hashlib
import json
import logging
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from threading import Lock
from typing import Any

from topologies.monitoring.exposition import label_text
from topologies.monitoring.receivers import Receiver, redact

TEST_LABEL = "test"
"""A test alert has a random value in this label, by which its delivery is recognised."""
LONGEST_REASON = 200
_GIVEN_UP = re.compile(r"(?P<receiver>[^\s:]+)/\w+\[\d+\]: notify retry canceled .*?attempts: (?P<reason>.*?)\Z", re.DOTALL)
_TEST = re.compile(rf'\b{TEST_LABEL}="(\w+)"')
_OWN_PORT = re.compile(r"[\d.]+:\d+->")
"""Differs with every attempt, and would make a new series of each."""

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Delivery:
    """`error` is that of the last attempt; `test` is the last test alert that arrived."""

    attempts: int = 0
    error: str = ""
    test: str = ""


class Deliveries:
    """The outcomes of all receivers. Errors are saved in `file`, so that a restart does not hide them."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._lock = Lock()
        self._receivers: dict[str, Receiver] = {}
        self._outcomes: dict[str, Delivery] = {}
        try:
            self._outcomes = {key: Delivery(error=error) for key, error in json.loads(file.read_text()).items()}
        except (OSError, ValueError) as error:
            log.info("no saved deliveries: %s", error)

    def watch(self, receivers: Iterable[Receiver]) -> None:
        """Follow these receivers. One whose settings have changed starts without an error."""
        with self._lock:
            self._receivers = {receiver.full_name: receiver for receiver in receivers}
            self._outcomes = {key: self._outcomes.get(key, Delivery()) for key in map(_key, self._receivers.values())}
            self._save()

    def read(self, line: str) -> str | None:
        """Take a line of Alertmanager's JSON log. Returns it without secrets if it belongs in the container's log."""
        try:
            entry = json.loads(line)
        except ValueError:
            return self._redacted(line.rstrip())
        message, error = entry.get("msg", ""), str(entry.get("err", ""))
        if message == "Notify success":
            test = _TEST.search(entry.get("aggrGroup", ""))
            self._record(entry["receiver"], error="", **({"test": test[1]} if test else {}))
        if entry.get("level", "").lower() in ("debug", "info"):
            return None
        if message.startswith("Notify attempt failed"):
            self._record(entry["receiver"], error=self._reason(error))
        elif given_up := _GIVEN_UP.search(error):
            self._record(given_up["receiver"], error=self._reason(given_up["reason"]))
        return self._redacted(f"alertmanager: {message} {entry.get('receiver', '')}: {error}")

    def of(self, stack: str) -> dict[str, dict[str, Any]]:
        """The outcomes of a stack's receivers, by name."""
        return {receiver.name: asdict(outcome) for receiver, outcome in self._all() if receiver.stack == stack}

    def metrics(self) -> Iterator[str]:
        for receiver, outcome in self._all():
            labels = label_text({"stack": receiver.stack, "receiver": receiver.name, "reason": outcome.error})
            yield f"redis_alert_delivery_failed{{{labels}}} {int(bool(outcome.error))}\n"

    def _all(self) -> list[tuple[Receiver, Delivery]]:
        with self._lock:
            return [(receiver, self._outcomes[_key(receiver)]) for receiver in self._receivers.values()]

    def _record(self, full_name: str, **changes: Any) -> None:
        with self._lock:
            if receiver := self._receivers.get(full_name):
                before = self._outcomes[_key(receiver)]
                self._outcomes[_key(receiver)] = replace(before, attempts=before.attempts + 1, **changes)
                if before.error != changes["error"]:
                    self._save()

    def _save(self) -> None:
        try:
            self._file.write_text(json.dumps({key: outcome.error for key, outcome in self._outcomes.items()}))
        except OSError as error:  # alerts must go on when the disk is full
            log.warning("deliveries were not saved: %s", error)

    def _reason(self, error: str) -> str:
        """One short line without secrets. It may quote the answer of a server."""
        printable = "".join(sign if sign.isprintable() else " " for sign in _OWN_PORT.sub("", self._redacted(error)))
        return " ".join(printable.split())[:LONGEST_REASON] or "no reason given"

    def _redacted(self, text: str) -> str:
        return redact(text, [receiver.settings for receiver in self._receivers.values()])


def _key(receiver: Receiver) -> str:
    settings: Mapping[str, Any] = {receiver.full_name: receiver.settings}
    return hashlib.sha256(json.dumps(settings, sort_keys=True).encode()).hexdigest()
