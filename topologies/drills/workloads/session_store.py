"""Sessions are started, used by several instances at once, and logged out. Some are used after their logout.

Events:
    start   subject: session
    logout  subject: session
    seen    subject: a session that nobody logged out, value: 1 if it exists
    after   subject: a session whose logout was acknowledged, value: 1 if it exists
"""

import json
import threading
import time
from collections.abc import Mapping
from typing import Any

from topologies.drills.workloads.judgement import EXAMPLES, Facts, Finding, at, lost, unknown
from topologies.drills.workloads.player import Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.request import Client
from topologies.recipes.session_store import SessionStore
from topologies.util.plural import plural

IDLE_SECONDS = 300
MAX_SESSIONS = 12
REQUEST_SECONDS = 0.03
"""How long a request of the naive version works with a session before it writes it back."""


class SessionPlayer(Player):
    steps_per_second = 15

    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.logged_in: list[str] = []
        self.logged_out: list[str] = []
        self._choosing = threading.Lock()

    def sessions(self, client: Client) -> Any:
        return SessionStore(client, IDLE_SECONDS, self.wait, self.prefix)

    def start_instance(self, instance: Instance) -> Any:
        return self.sessions(instance.client)

    def step(self, instance: Instance) -> None:
        sessions = instance.state
        choice = instance.random.random()
        if choice < 0.15 or not self.logged_in:
            session = f"{instance.number}-{instance.steps}"
            if instance.until_acknowledged("start", session, lambda: sessions.start(session, {"user": instance.name})):
                self.logged_in.append(session)
        elif choice < 0.25 or len(self.logged_in) > MAX_SESSIONS:
            if leaving := self.one_logged_in(instance):
                self.log_out(instance, leaving)
        elif choice < 0.4 and self.logged_out:
            self.use(instance, "after", instance.random.choice(self.logged_out[-MAX_SESSIONS:]))
        elif used := self.one_logged_in(instance):
            self.use(instance, "seen", used)

    def log_out(self, instance: Instance, session: str) -> None:
        """Uses the session first, because the logout would hide that it was lost. Other instances go on using it meanwhile."""
        self.use(instance, "seen", session)
        if not self.claim(session):
            return
        if instance.until_acknowledged("logout", session, lambda: instance.state.logout(session)):
            self.logged_out.append(session)

    def one_logged_in(self, instance: Instance) -> str | None:
        """A random session; None when the others have just logged the last one out."""
        with self._choosing:
            return instance.random.choice(self.logged_in) if self.logged_in else None

    def claim(self, session: str) -> bool:
        """Take a session for its logout; False if another instance has."""
        with self._choosing:
            if session not in self.logged_in:
                return False
            self.logged_in.remove(session)
            return True

    def use(self, instance: Instance, verb: str, session: str) -> None:
        start = self.now()
        exists = instance.state.access(session, {"seen": str(instance.steps)}) is not None
        instance.record(verb, session, start, int(exists))

    def read_back(self, instance: Instance) -> None:
        instance.state = self.sessions(instance.client)
        for session in self.logged_in:
            self.use(instance, "seen", session)
        for session in self.logged_out:
            self.use(instance, "after", session)


def judge(facts: Facts) -> Finding:
    """Was a session lost that nobody logged out, and did one come back after its logout was acknowledged?"""
    started = {event.subject: event for event in facts.acknowledged("start")}
    logouts = {event.subject: event for event in facts.of("logout")}
    acknowledged_logouts = {event.subject: event for event in facts.acknowledged("logout")}
    missing = {}
    for seen in facts.of("seen"):
        start, logout = started.get(seen.subject), logouts.get(seen.subject)
        if not seen.value and start and seen.start > start.end and (logout is None or seen.end < logout.start):
            missing[seen.subject] = start
    back = {}
    for seen in facts.of("after"):
        logout = acknowledged_logouts.get(seen.subject)
        if seen.value and logout and seen.start > logout.end:
            back[seen.subject] = logout
    missing_text = f"{len(missing):,} of {plural(len(started), 'acknowledged session')} lost"
    back_text = f"{len(back):,} of {len(acknowledged_logouts):,} logged out came back"
    if not started:
        outcomes = [unknown("lost", "no session was acknowledged")]
    else:
        outcomes = [
            lost(facts, "lost", [event.end for event in missing.values()], missing_text),
            lost(facts, "back after logout", [event.end for event in back.values()], back_text),
        ]
    details = [f"session {name}, acknowledged at {at(event.end)}, was lost" for name, event in list(missing.items())[:EXAMPLES]]
    details += [f"session {name}, logged out at {at(event.end)}, came back" for name, event in list(back.items())[:EXAMPLES]]
    figures = {"sessions": len(started), "lost": len(missing), "logged_out": len(acknowledged_logouts), "came_back": len(back)}
    bad = tuple(event.end for event in (*missing.values(), *back.values()))
    return Finding(f"{missing_text}, {back_text}", tuple(outcomes), figures, tuple(details), bad)


class NaiveSessions:
    """A session is one JSON text: read, changed, written back. A request that began before a logout writes it back afterwards."""

    def __init__(self, client: Client, idle_seconds: int, prefix: str) -> None:
        self._client = client
        self._idle_seconds = idle_seconds
        self._prefix = prefix

    def _key(self, session: str) -> str:
        return f"{self._prefix}:{{{session}}}"

    def start(self, session: str, fields: Mapping[str, str]) -> None:
        self._client.set(self._key(session), json.dumps(fields), ex=self._idle_seconds)

    def access(self, session: str, changes: Mapping[str, str]) -> dict[str, str] | None:
        reply = self._client.get(self._key(session))
        if reply is None:
            return None
        fields: dict[str, str] = {**json.loads(reply), **changes}
        time.sleep(REQUEST_SECONDS)
        self._client.set(self._key(session), json.dumps(fields), ex=self._idle_seconds)
        return fields

    def logout(self, session: str) -> None:
        self._client.delete(self._key(session))


class NaiveSessionPlayer(SessionPlayer):
    def sessions(self, client: Client) -> Any:
        return NaiveSessions(client, IDLE_SECONDS, self.prefix)


WORKLOADS = (
    Workload("session", "Sessions with sliding expiry", SessionPlayer, judge),
    Workload(
        "session-careless", "Sessions read, changed and written back", NaiveSessionPlayer, judge, naive_version_of="session"
    ),
)
