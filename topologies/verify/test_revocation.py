"""Old passwords"""

from datetime import UTC, datetime

from topologies.operations.rotation.revocations import FILE, SCRIPT, revocations
from topologies.plan.config_files import CONFIG
from topologies.remedies import Remedy, advised
from topologies.servers.replies import items, text
from topologies.verify.subject import Subject

LATE_SECONDS = 2
"""A node reads its clock in whole seconds."""


def entries(lines: str) -> set[tuple[int, str, str]]:
    """The deadline, the user and the hash in each line of a list of revocations."""
    found = set()
    for line in lines.splitlines():
        deadline, user, digest, *_ = line.split()
        found.add((int(deadline), user, digest))
    return found


def fault(node: Subject, what: str) -> str:
    return str(advised(f"{node.name} {what}", Remedy.UP(node.access.inventory.stack)))


def test_a_node_revokes_old_passwords_without_a_command(node: Subject) -> None:
    has_script = node.host.file(SCRIPT).is_file
    assert has_script, fault(node, "has the scripts of an earlier release, and accepts an old password until the next update")
    path = f"{CONFIG}/{'sentinel' if node.entry.is_sentinel else 'data'}/{FILE}"
    known = entries(node.shell(f"[ ! -e {path} ] || cat {path}"))
    unknown = sorted({user for _, user, _ in entries(revocations(node.access)) - known})  # a failure must show no hash
    assert not unknown, fault(node, f"does not know when the old password of {', '.join(unknown)} ends")


def test_no_password_is_accepted_after_its_grace_period(node: Subject) -> None:
    limit = datetime.now(UTC).timestamp() - LATE_SECONDS
    live = {words[1]: words for words in (text(line).split() for line in items(node.ask("ACL", "LIST")))}
    accepted = []
    for deadline, user, digest in sorted(entries(revocations(node.access))):
        if deadline <= limit and f"#{digest}" in live.get(user, ()):
            accepted.append(user)
    assert not accepted, fault(node, f"still accepts a revoked password of {', '.join(accepted)}")
