"""What earlier releases have stored reaches the providers and the commands in the current format."""

import copy
import json

import pytest

from topologies.providers import CertificatesProvider, CredentialsProvider
from topologies.stack.earlier_releases import completed

CERTIFICATES = {"stack": "shop", "names": {"node-1": ["10.0.0.1"]}}


def from_state(provider, inputs, stored):
    return provider.update("id", stored, inputs).outs


def from_record(provider, inputs, stored):
    """A stack that `down` has removed starts from what it has kept."""
    return provider.create({**inputs, "kept": json.dumps(stored)}).outs


@pytest.mark.parametrize("read", [from_state, from_record])
def test_the_only_password_of_a_user_is_the_first_generation(read):
    stored = {"passwords": {"app": "first", "admin": "a"}}
    outputs = read(CredentialsProvider(), {"users": ["admin", "app"]}, stored)
    assert outputs["passwords"] == stored["passwords"]
    assert outputs["valid"] == {"app": {"1": "first"}, "admin": {"1": "a"}}


@pytest.mark.parametrize("read", [from_state, from_record])
@pytest.mark.parametrize(("stored_as", "generation"), [(None, "1"), ("7", "7"), ("7.0", "7")])
def test_a_stack_keeps_its_authority(read, stored_as, generation):
    provider = CertificatesProvider()
    first = provider.create(CERTIFICATES).outs
    stored = {**first, "authorities": {stored_as: first["authority"]} if stored_as else None}
    assert not provider.diff("id", stored, CERTIFICATES).changes
    assert read(provider, CERTIFICATES, stored)["authorities"] == {generation: first["authority"]}


def test_what_this_release_has_stored_stays_as_it_is():
    stored = {
        **CertificatesProvider().create(CERTIFICATES).outs,
        **CredentialsProvider().create({"users": ["admin"], "rotation": {"admin": {"generation": 4, "phase": "done"}}}).outs,
        "generation": "3-abc",
        "spec": '{"topology": "cluster"}',
        "inventory": {"topology": "sentinel", "spec": {}},
    }
    assert completed(copy.deepcopy(stored)) == stored
