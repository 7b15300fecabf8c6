"""What `up` and `down` do about a stack of the same name that belongs to another Pulumi state."""

from collections.abc import Iterable
from contextlib import suppress

from topologies.docker.engine.labelled_stacks import LabelledStack, labelled_stacks
from topologies.errors import InvalidInput, NotOurs
from topologies.provision.lifecycle.confirmation import confirm
from topologies.provision.lifecycle.recovery import Engines, StackState, open_engines
from topologies.stack import kept
from topologies.stack.other_state import adoption_cost, of_other_state
from topologies.stack.spec_project import SpecStack
from topologies.stack.stack_config import OWNER_KEY
from topologies.stack.state_resources import own_resources


def namesakes(engines: Engines, name: str) -> list[LabelledStack]:
    """The stacks of this name on these engines, of any owner."""
    return [found for client in engines for found in labelled_stacks(client, name)]


def require_own(stack: SpecStack, engines: Engines) -> None:
    """Raises NotOurs if the only stack of this name belongs to another state: `down` would succeed without doing anything."""
    owners = {found.owner for found in namesakes(engines, stack.name)}
    if owners and owners.isdisjoint(_own_ids(stack)):
        raise NotOurs(f"nothing was changed, because {of_other_state(stack.name, min(owners))}")


def _own_ids(stack: SpecStack) -> Iterable[str | None]:
    yield stack.owner
    with suppress(InvalidInput):  # the spec is gone
        yield stack.spec().data.adopt_owner


def confirm_adoption(stack: SpecStack, yes: bool) -> bool:
    """State the cost before `up` takes over a stack whose passwords it does not know; returns whether it did. Raises Declined."""
    if OWNER_KEY not in stack.settings() or own_resources(stack.home.export(), stack.name):
        return False
    found = [one for one in namesakes(open_engines(stack, StackState()), stack.name) if one.owner == stack.owner]
    has_nodes = any(one.nodes for one in found)
    if has_nodes or (found and not kept.read_record(stack.home, stack.name)):
        cost = adoption_cost(stack.name) if has_nodes else f"stack {stack} gets new passwords and certificates"
        harmless = "With the passphrase of the former state in PULUMI_CONFIG_PASSPHRASE_FILE, a running stack stays as it is"
        confirm(f"up: the data stays, but {cost}. {harmless}", "Adopt it?", yes)
        return True
    return False
