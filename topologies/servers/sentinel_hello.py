"""Passes the result of a failover from the sentinel that leads it to the others, which clients ask.

The leader sends a hello message when it sees the promotion, and then every two seconds. A sentinel that misses the first one
sends clients to the old primary for longer than a switchover may stop writes.
"""

import logging
from collections.abc import Collection
from functools import partial

from topologies.errors import ToolkitError
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import items, sentinel_entry, text
from topologies.util.waiting import Deadline

NOTICE_SECONDS, POLL_SECONDS = 3.0, 0.02
"""The leader sees a promotion with its next INFO, which it sends once a second."""

log = logging.getLogger(__name__)


def pass_on_primary(fleet: Fleet, sentinels: Collection[str], service: str, address: str) -> None:
    """Wait until a sentinel names the primary at `address`, and send its hello to the others.

    A failure is only logged, because the regular hello has the same effect later.
    """
    deadline = Deadline("a sentinel to see the promotion", NOTICE_SECONDS, POLL_SECONDS)
    while True:
        answers = fleet.each(partial(_news, service, address), sentinels)
        if informed := {name: news for name, news in answers.items() if isinstance(news, tuple)}:
            break
        if not deadline.pause():
            log.warning("no sentinel names the new primary %s yet", address)
            return
    sender, port, epoch = max(informed.values(), key=lambda news: news[2])

    def send_hello(link: Link) -> None:
        # A sentinel registers an unknown sender as one more sentinel, so the message names the sender as this one knows it.
        for peer in map(sentinel_entry, items(link.ask("SENTINEL", "SENTINELS", service))):
            if peer.fields.get("runid") == sender:
                hello = f"{peer.address},{peer.port},{sender},{epoch},{service},{address},{port},{epoch}"
                link.ask("PUBLISH", "__sentinel__:hello", hello)

    for name, outcome in fleet.each(send_hello, [name for name in sentinels if name not in informed]).items():
        if isinstance(outcome, ToolkitError):
            log.warning("%s did not get the new primary's address: %s", name, outcome)


def _news(service: str, address: str, link: Link) -> tuple[str, str, int] | None:
    """The sentinel's id, the primary's port and the epoch of its promotion, if the sentinel names this primary."""
    which = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", service]
    before, primary, after = link.ask(*which), link.ask("SENTINEL", "MASTER", service), link.ask(*which)
    if not before or before != after or items(before)[0] != address:  # the epoch must belong to this primary
        return None
    return text(link.ask("SENTINEL", "MYID")), text(items(before)[1]), sentinel_entry(primary).number("config-epoch")
