"""The record of a stack that is down, in the tags of a backend that is played here."""

import hashlib
import json

import pytest

from topologies.errors import InvalidInput, ToolkitError
from topologies.stack import kept
from topologies.stack.program_state import CREDENTIALS_TYPE


class Backend:
    """One Pulumi stack with the components `cache` and `queue`; tags may have `limit` characters."""

    def __init__(self, limit=10**6, on_destroy="keep"):
        self.limit, self.tags = limit, {"pulumi:project": "shop"}
        self.resources = [*component("cache", on_destroy), *component("queue", "keep")]

    def export(self):
        return {"deployment": {"resources": self.resources, "secrets_providers": {"state": {"salt": "s"}}}}

    def run(self, *arguments):
        match arguments[1:]:
            case ("tag", "set", name, value):
                if len(value) > self.limit or len(name) > 40:
                    raise ToolkitError("too long")
                self.tags[name] = value
            case ("tag", "rm", name):
                del self.tags[name]
        return json.dumps(self.tags)


def ciphertext(name):
    return hashlib.shake_128(name.encode()).hexdigest(600)


def component(name, on_destroy):
    inventory = {"stack": name, "owner": f"of-{name}", "spec": {"data": {"on_destroy": on_destroy}}}
    passwords = {"passwords": {"ciphertext": ciphertext(name)}}
    return [
        {"type": CREDENTIALS_TYPE, "parent": name, "inputs": {}, "outputs": passwords},
        {"type": kept.CONVERGENCE_TYPE, "parent": name, "outputs": {"inventory": inventory}},
    ]


@pytest.mark.parametrize("limit", [256, 10**6])
def test_each_stack_gets_its_own_secrets_back_until_they_are_forgotten(limit):
    backend = Backend(limit)
    kept.keep(backend)
    for name in ("cache", "queue"):
        record = kept.read_record(backend, name)
        assert (record.owner, record.secrets) == (f"of-{name}", {"passwords": ciphertext(name)})
        kept.forget(backend, name)
    assert backend.tags == {"pulumi:project": "shop"}


def test_secrets_do_not_outlive_data_that_goes_with_its_stack():
    backend = Backend()
    kept.keep(backend)
    backend.resources = Backend(on_destroy="delete").resources
    kept.keep(backend)
    assert [record.stack for record in kept.read_records(backend)] == ["queue"]


def test_what_is_left_by_an_interrupted_destroy_does_not_replace_the_record():
    backend = Backend()
    kept.keep(backend)
    before = dict(backend.tags)
    backend.resources = [{**backend.resources[0], "outputs": {}}]
    kept.keep(backend)
    assert backend.tags == before


def test_a_damaged_record_is_refused_with_a_command_that_removes_it():
    backend = Backend(256)
    kept.keep(backend, only="cache")
    backend.tags.popitem()
    with pytest.raises(InvalidInput, match=kept.removal("cache", None).command()):
        kept.read_record(backend, "cache")
    del backend.tags[kept.removal("cache", None).command().split()[-1]]
    assert kept.read_record(backend, "cache") is None
