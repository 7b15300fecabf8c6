"""A primary, its replicas and sentinels in memory, on which both handovers run: `node/handover.sh` and `switchover.py`."""

import subprocess
import tempfile
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field
from types import SimpleNamespace

from tests.unit.clock import FakeClock
from tests.unit.observations import inventory_of, observed, sentinel, server
from topologies.errors import CheckFailed, Undetermined, Unreachable
from topologies.health.observing.observation import NodeState
from topologies.operations import switchover
from topologies.operations.sentinel_failover import PREFERRED
from topologies.paths import NODE_SCRIPTS
from topologies.servers.replies import role
from topologies.servers.server_connection import Refused, TimedOut
from topologies.stack.inventory import Access, Credentials
from topologies.util import waiting

PRIMARY, OFFSET, KEYS = "node-1", 100, 1000
DOWN, NO_ANSWER = "down", "no answer"
SHELL = r"""
command() { echo client; } # nothing is looked for on this machine
scripts=$0
. "$0/load.sh"
note_event() { :; }; announce_handover() { :; }
call() { # one at a time
    until mkdir turn 2>/dev/null; do :; done
    echo "$*" >&3
    read -r reply <&4
    rmdir turn
    [ -z "$reply" ] || printf '%b\n' "$reply"
}
ask() {
    to=$2; shift 3; [ "$to" != 127.0.0.1 ] || to=$ADDRESS
    if [ $# -gt 0 ]; then call "$to" "$@"; else while read -r line; do call "$to" $line; done; fi
}
hold_connection() { :; }
send_held() { for command; do me $command >/dev/null; done; }
change() { $3 "$1" && to=$1 && shift 3 && for command; do call "$to" $command >/dev/null; done; }
voter_view() { [ -z "$(call "$2" PING)" ] || echo "alone $2"; } # so a sentinel is asked
sleep() { call clock "$1" >/dev/null; }
now_ms() { call clock 0; }
say() { :; }
exec 3>&1 4<&0
hand_over
"""


@dataclass
class Replica:
    """It is at `offset` until writes are paused or `switchover` waits for it. Then it catches up, unless it is stuck."""

    offset: int = OFFSET - 1
    is_stuck: bool = False
    is_down: bool = False
    keys: int = KEYS


@dataclass
class Shard:
    """`sentinels` are their answers to SENTINEL FAILOVER, in the order in which they should be asked."""

    topology: str
    replicas: dict[str, Replica]
    sentinels: tuple[str, ...] = ("OK", "OK", "OK")
    is_paused: bool = False
    is_awaited: bool = False
    preferred: str | None = None
    promoted: list[str] = field(default_factory=list)
    lost_writes: bool = False
    refusing: set[str] = field(default_factory=set)
    """Nodes that demand more replicas than there can be."""
    most_writable: int = 1
    """The most primaries that ever would have accepted writes, had the handover ended there and its pause run out."""
    clock: FakeClock = field(default_factory=FakeClock)

    def __post_init__(self):
        self.inventory = inventory_of(self.topology, replicas=2)
        self.follows = dict.fromkeys(self.replicas, PRIMARY)
        self.answers = dict(zip((node.name for node in reversed(self.inventory.sentinels)), self.sentinels, strict=False))

    def ask(self, name, *command):
        reply = self._reply(name, *command)
        self.most_writable = max(self.most_writable, len({PRIMARY, *self.replicas} - {*self.follows, *self.refusing}))
        return reply

    def _reply(self, name, *command):  # noqa: PLR0911, PLR0912 - one for each command
        if self.answers.get(name) == DOWN or (name in self.replicas and self.replicas[name].is_down):
            raise Unreachable(f"nothing listens for {name}")
        match tuple(map(str, command)):
            case ("ROLE",):
                return self._role(name)
            case ("INFO", *_):
                return self._info(name)
            case ("DBSIZE",):
                return KEYS
            case ("EXEC",):
                return [self._info(name), KEYS]
            case ("CONFIG", "GET", parameter):
                return [parameter, f"redis-topologies:shop/{name}" if parameter == "proc-title-template" else "0"]
            case ("CONFIG", "SET", "min-replicas-to-write", needed):
                self.refusing = self.refusing - {name} if needed == "0" else self.refusing | {name}
            case ("CLIENT", "PAUSE" | "UNPAUSE" as verb, *_):
                self.is_paused = verb == "PAUSE"
            case ("REPLICAOF", "NO", "ONE"):
                self._promote(name)
            case ("REPLICAOF", address, _):
                self.follows[name] = self.inventory.at(address).name
            case ("SENTINEL", "REPLICAS", _):
                return [self._as_sentinels_see(replica) for replica in self._up()]
            case ("CONFIG", "SET", "replica-priority", priority):
                self.preferred = name if priority == PREFERRED else None
            case ("SENTINEL", "FAILOVER", _):
                return self._fail_over(name)
        return "PONG" if command == ("PING",) else "OK"

    def _fail_over(self, asked):
        """A sentinel that does not answer, or is at work already, promotes a replica too. Each that is asked takes another."""
        answer = self.answers[asked]
        if answer != "NOGOODSLAVE":
            left = (name for name in self._up() if name not in self.promoted)
            self._promote(max(left, key=lambda name: (name == self.preferred, self.replicas[name].offset)))
        if answer == NO_ANSWER:
            raise TimedOut(f"{asked} did not answer within 2 s")
        if answer != "OK":
            raise Refused(answer)
        return answer

    def _as_sentinels_see(self, name):
        return ["ip", self._address(name), "slave-priority", "1" if name == self.preferred else "100"]

    def _promote(self, name):
        self.lost_writes |= self._offset(name) < OFFSET or self._keys(name) < KEYS
        self.promoted.append(name)
        del self.follows[name]

    def _role(self, name):
        if name not in self.follows:
            return ["master", OFFSET, []]
        return ["slave", self._address(self.follows[name]), 6379, "connected", self._offset(name)]

    def _info(self, name):
        lines = ["master_replid:ours", *(f"{kind}_repl_offset:{self._offset(name)}" for kind in ("master", "slave"))]
        lines += ["redis_version:8.8.0", f"db0:keys={self._keys(name)},expires=0"]
        if name in self.follows:
            link = [f"master_host:{self._address(self.follows[name])}", "master_port:6379", "master_link_status:up"]
            return "\n".join([*lines, "role:slave", *link, "slave_priority:100"])
        for other in self._up():
            lines.append(f"slave0:ip={self._address(other)},port=6379,state=online,offset={self._offset(other)},lag=0")
        return "\n".join([*lines, "role:master"])

    def _offset(self, name):
        replica = self.replicas.get(name)
        return OFFSET if replica is None or ((self.is_paused or self.is_awaited) and not replica.is_stuck) else replica.offset

    def _keys(self, name):
        return self.replicas[name].keys if name in self.replicas else KEYS

    def _up(self):
        return [name for name, replica in self.replicas.items() if not replica.is_down]

    def _address(self, name):
        return self.inventory.node(name).address


def hand_over_in_shell(shard, _monkeypatch):
    peers = " ".join(shard.inventory.node(name).address for name in shard.replicas)
    variables = {
        "PATH": "/usr/bin:/bin", "STACK": "shop", "NODE": PRIMARY, "TOPOLOGY": shard.topology, "SERVICE": "main", "PORT": "6379",
        "LINK_PORT": "6379", "SENTINEL_PORT": "26379", "ADDRESS": shard.inventory.node(PRIMARY).address, "PEERS": peers,
        "SHARD_PEERS": peers, "QUORUM": "2", "SENTINELS": " ".join(node.address for node in shard.inventory.sentinels),
    }  # fmt: skip
    command, pipe = ["sh", "-uc", SHELL, NODE_SCRIPTS], subprocess.PIPE
    with (
        tempfile.TemporaryDirectory() as folder,
        subprocess.Popen(command, cwd=folder, env=variables, stdin=pipe, stdout=pipe, text=True) as shell,
    ):
        for line in shell.stdout:
            print(_shell_reply(shard, *line.split()).replace("\n", r"\n"), file=shell.stdin, flush=True)
    assert shell.returncode == 0


def _shell_reply(shard, address, *command):
    if address == "clock":
        shard.clock.sleep(max(float(command[0]), 0.5) if command != ("0",) else 0)  # fewer polls, each of which starts processes
        return str(int(shard.clock.monotonic() * 1000))
    try:
        return _as_lines(shard.ask(shard.inventory.at(address).name, *command))
    except Refused as error:
        return str(error)
    except Unreachable:
        return ""


def _as_lines(reply):
    return "\n".join(map(_as_lines, reply)) if isinstance(reply, list) else str(reply)


def _link(shard, name):
    return SimpleNamespace(
        ask=lambda *command: shard.ask(name, *command),
        try_all=lambda commands: [shard.ask(name, *command) for command in commands],
        ask_all=lambda commands: [shard.ask(name, *command) for command in commands],
        ensure_ours=lambda: None,
    )


def hand_over_in_python(shard, monkeypatch):
    inventory = shard.inventory
    links = {node.name: _link(shard, node.name) for node in inventory.nodes}
    states = {name: NodeState(name, info=server(role(shard.ask(name, "ROLE")))) for name in (PRIMARY, *shard._up())}
    states |= {name: sentinel(inventory, name) for name, answer in shard.answers.items() if answer != DOWN}
    shard.is_awaited = True
    monkeypatch.setattr(switchover, "Fleet", lambda _: nullcontext(SimpleNamespace(links=links, access=None)))
    monkeypatch.setattr(switchover, "observe_fleet", lambda *_: observed(inventory, states))
    monkeypatch.setattr(switchover, "request_switchover", lambda *_: False)  # as for a node of release 0.8
    monkeypatch.setattr(switchover, "_await_sentinels", lambda *_: None)  # these sentinels name no primary
    monkeypatch.setattr(waiting, "time", shard.clock)
    monkeypatch.setattr(switchover, "time", shard.clock, raising=False)
    with suppress(CheckFailed, Undetermined):
        switchover.switchover(Access(inventory=inventory, credentials=Credentials.of({})))
