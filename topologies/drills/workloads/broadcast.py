"""Publishers number their messages; every subscriber records what it gets.

Events:
    join     subject: channel; a subscriber starts to listen
    publish  subject: channel, value: number of the message, other: its publisher
    receive  subject: channel, value: number of the message, other: its publisher
    listen   subject: channel; Redis did not answer
"""

from collections import defaultdict
from functools import partial
from itertools import pairwise
from typing import Any

import redis

from topologies.drills.workloads.judgement import EXAMPLES, SECOND, Facts, Finding, at, lost, measured, unknown
from topologies.drills.workloads.player import Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.broadcast import Channel, Message
from topologies.recipes.request import Client
from topologies.util.plural import plural

CHANNELS = 3
PUBLISHER_ONE_IN = 4
MESSAGES_PER_STEP = 100

GRACE_SECONDS = 1.0
"""Where a subscriber cannot catch up, it may miss messages for so long after it joined and before the load ends."""


class BroadcastPlayer(Player):
    steps_per_second = 12
    reads_back_on_both_sides = True

    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.positions: dict[tuple[int, str], str] = {}
        """Up to where each subscriber has read each channel. It survives the crash of an instance, as a database would."""

    def channel(self, client: Client, name: str) -> Any:
        return Channel(client, name, self.wait, prefix=self.prefix)

    def start_instance(self, instance: Instance) -> Any:
        channels = {name: self.channel(instance.client, name) for name in self.tags[:CHANNELS]}
        if not self.is_publisher(instance):
            for name in channels:
                self.positions.setdefault((instance.number, name), "0")
                instance.record("join", name, self.now())
        return channels

    @staticmethod
    def is_publisher(instance: Instance) -> bool:
        return instance.number % PUBLISHER_ONE_IN == 0

    def step(self, instance: Instance) -> None:
        if self.is_publisher(instance):
            self.publish(instance, self.tags[instance.steps % CHANNELS])
            return
        for name in list(instance.state):
            start = self.now()
            try:
                self.receive(instance.number, instance.state[name], name)
            except redis.RedisError as error:
                instance.record_error("listen", name, start, error)
                self.reconnect(instance, name)

    def publish(self, instance: Instance, name: str) -> None:
        message_id = f"{instance.number}-{instance.steps}"
        publish = partial(instance.state[name].publish, message_id)
        instance.until_acknowledged("publish", name, publish, instance.steps, instance.number)

    def receive(self, subscriber: int, channel: Any, name: str) -> None:
        """Records what is new on a channel. Raises redis.RedisError."""
        start = self.now()
        messages, position = channel.read(self.positions[subscriber, name])
        for message in messages:
            publisher, _, number = message.id.partition("-")
            self.record(subscriber, "receive", name, start, self.now(), int(number), int(publisher))
        self.positions[subscriber, name] = position

    def reconnect(self, instance: Instance, name: str) -> None:
        """A stream is read on by itself."""

    def read_back(self, instance: Instance) -> None:
        """Every subscriber reads on to the end."""
        for subscriber, name in list(self.positions):
            channel = self.channel(instance.client, name)
            before = None
            while before != (before := self.positions[subscriber, name]):
                self.receive(subscriber, channel, name)


def judge(facts: Facts, catches_up: bool) -> Finding:
    """Which subscriber missed a message, and for how long did a channel stay silent?

    `catches_up`: a subscriber gets later what it missed.
    """
    published = facts.acknowledged("publish")
    received: dict[int, set[tuple[str, int, int]]] = defaultdict(set)
    received_at: dict[tuple[int, str], list[int]] = defaultdict(list)
    joined: dict[tuple[int, str], int] = {}
    for event in facts.of("join", "receive"):
        joined.setdefault((event.actor, event.subject), event.start)  # events are sorted by their start
        if event.verb == "receive":
            received[event.actor].add((event.subject, event.other, event.value))
            if event.end <= facts.stopped:  # what is read after the load says nothing about silence
                received_at[event.actor, event.subject].append(event.end)
    grace = 0 if catches_up else int(GRACE_SECONDS * SECOND)
    deliveries = [
        (who, event, since) for (who, channel), since in joined.items() for event in published if event.subject == channel
    ]
    missed = [
        (who, event) for who, event, since in deliveries
        if event.end < facts.stopped - grace and (catches_up or event.start > since + grace)
        and (event.subject, event.other, event.value) not in received[who]
    ]  # fmt: skip
    subscribers = len({who for who, _ in joined})
    gaps = []
    for subscription, since in joined.items():
        if since < facts.stopped:
            moments = [since, *sorted(received_at[subscription]), facts.stopped]
            gaps += [later - earlier for earlier, later in pairwise(moments)]
    silence = max(gaps, default=0) / SECOND
    silence_text = f"longest silence on a channel {silence:.2f} s"
    missed_text = f"{len(missed):,} of {len(deliveries):,} deliveries missed"
    if not deliveries:
        outcomes = [unknown("missed", "no message was published, or nobody listened")]
    else:
        outcomes = [
            lost(facts, "missed", [event.end for _, event in missed], missed_text),
            measured("silence", round(silence, 3), silence_text),
        ]
    details = tuple(
        f"subscriber {who} missed message {event.value} of publisher {event.other}, published at {at(event.end)}"
        for who, event in missed[:EXAMPLES]
    )
    figures = {
        "messages": len(published), "subscribers": subscribers, "missed": len(missed), "silence_seconds": round(silence, 3),
    }  # fmt: skip
    audience = f"({plural(len(published), 'message')} to {plural(subscribers, 'subscriber')})"
    sentence = f"{missed_text} {audience}; {silence_text}"
    return Finding(sentence, tuple(outcomes), figures, details, tuple(event.end for _, event in missed))


class PubSubChannel:
    """PUBLISH and SUBSCRIBE: only those hear a message who listen at that moment. What is said in a failover is lost."""

    def __init__(self, client: Client, name: str, prefix: str) -> None:
        self._client = client
        self._name = f"{prefix}:{{{name}}}"
        self._subscription: Any = None

    def publish(self, message_id: str) -> None:
        self._client.publish(self._name, message_id)

    def read(self, position: str) -> tuple[list[Message], str]:
        if self._subscription is None:
            subscription = self._client.pubsub(ignore_subscribe_messages=True)
            self.subscribe(subscription)
            self._subscription = subscription
        messages: list[Message] = []
        while len(messages) < MESSAGES_PER_STEP and (message := self.next_message(self._subscription)):
            messages.append(Message(message["data"].decode(), ""))
        return messages, position

    def subscribe(self, subscription: Any) -> None:
        subscription.subscribe(self._name)

    def next_message(self, subscription: Any) -> Any:
        return subscription.get_message(timeout=0.0)


class ShardedPubSubChannel(PubSubChannel):
    """SPUBLISH and SSUBSCRIBE: the same, but only on the shard of the channel instead of on every node of a cluster."""

    def publish(self, message_id: str) -> None:
        self._client.spublish(self._name, message_id)

    def subscribe(self, subscription: Any) -> None:
        subscription.ssubscribe(self._name)

    def next_message(self, subscription: Any) -> Any:
        get_message = getattr(subscription, "get_sharded_message", subscription.get_message)
        return get_message(timeout=0.0)


class PubSubPlayer(BroadcastPlayer):
    channel_type: type[PubSubChannel] = PubSubChannel

    def channel(self, client: Client, name: str) -> Any:
        return self.channel_type(client, name, self.prefix)

    def publish(self, instance: Instance, name: str) -> None:
        """Once: a repeated PUBLISH would reach most subscribers twice."""
        start = self.now()
        try:
            instance.state[name].publish(f"{instance.number}-{instance.steps}")
        except redis.RedisError as error:
            instance.record_error("publish", name, start, error, instance.steps, instance.number)
            self.reconnect(instance, name)
        else:
            instance.record("publish", name, start, instance.steps, instance.number)

    def reconnect(self, instance: Instance, name: str) -> None:
        instance.state[name] = self.channel(instance.client, name)

    def read_back(self, instance: Instance) -> None:
        """There is nothing to read on."""


class ShardedPubSubPlayer(PubSubPlayer):
    channel_type = ShardedPubSubChannel


judge_pubsub = partial(judge, catches_up=False)
WORKLOADS = (
    Workload("broadcast", "Publish/subscribe through a stream", BroadcastPlayer, partial(judge, catches_up=True)),
    Workload("broadcast-careless", "PUBLISH and SUBSCRIBE", PubSubPlayer, judge_pubsub, naive_version_of="broadcast"),
    Workload("broadcast-sharded", "SPUBLISH and SSUBSCRIBE", ShardedPubSubPlayer, judge_pubsub, naive_version_of="broadcast"),
)
