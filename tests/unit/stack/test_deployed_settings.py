"""What a clone takes over from the stack, and what counts as its own edit."""

from functools import partial

import pytest
import yaml

from topologies.stack import stack_config
from topologies.stack.deployed_settings import Deployed, missed_changes, refusal

SALT = "encryptionsalt: v1:abc\n"


@pytest.mark.parametrize(
    ("base", "local", "deployed", "expected"),
    [
        ({}, {}, {"topology": "sentinel"}, {"topology": "sentinel"}),
        ({}, {"replicas": "3"}, {"replicas": "2", "tls": "required"}, {"tls": "required"}),
        ({"replicas": "2"}, {"replicas": "2"}, {"replicas": "3"}, {"replicas": "3"}),
        ({"replicas": "2"}, {"replicas": "2"}, {}, {"replicas": None}),
        ({"replicas": "2"}, {}, {"replicas": "2"}, {}),
        ({"replicas": "2"}, {"replicas": "1"}, {"replicas": "2"}, {}),
    ],
    ids=["new clone", "new clone with an edit", "changed elsewhere", "removed elsewhere", "removed here", "changed here"],
)
def test_what_others_deployed_is_taken_over_and_edits_stay(base, local, deployed, expected):
    assert missed_changes(base, local, deployed) == expected


@pytest.fixture
def file(monkeypatch, tmp_path):
    for name in ("settings", "template_settings", "file_id", "noted_base", "note_base"):
        monkeypatch.setattr(stack_config, name, partial(getattr(stack_config, name), root=tmp_path))
    (tmp_path / ".stacks").mkdir()
    return tmp_path / ".stacks" / "Pulumi.shop.yaml"


def test_a_file_that_a_program_has_rewritten_is_known_by_its_salt(file):
    file.write_text(SALT)
    deployed = Deployed(values={"replicas": "2"}, file=stack_config.file_id("shop"))
    assert refusal("shop", {}, deployed) is None
    file.write_text("encryptionsalt: v1:other\n")
    assert "replicas: 2" in refusal("shop", {}, deployed)


@pytest.mark.parametrize(("salt", "is_refused"), [(SALT, False), ("", True)])
def test_a_stack_of_an_earlier_release_takes_edits_only_from_a_file_that_was_used(salt, is_refused, file):
    file.write_text(f"{salt}config:\n  redis-topologies:spec: a.yaml\n")
    assert bool(refusal("shop", {"spec": "a.yaml"}, Deployed(values={"spec": "a.yaml", "replicas": "2"}))) is is_refused


def test_the_note_is_a_comment_whatever_the_settings_hold(tmp_path):
    stack_config.create("shop", tmp_path, needs_spec=False)
    for values in ({"a": "1"}, {"users.x": 'line\nbreak \u2028 "é" # :'}):
        stack_config.note_base("shop", values, tmp_path)
        assert stack_config.noted_base("shop", tmp_path) == values
    assert yaml.safe_load((tmp_path / ".stacks" / "Pulumi.shop.yaml").read_text()) == {"config": {}}


def test_a_new_clone_goes_on_with_the_key_service_of_the_state(tmp_path):
    stack_config.create("shop", tmp_path, needs_spec=False)
    exported = {"deployment": {"secrets_providers": {"type": "cloud", "state": {"url": "awskms://key", "encryptedkey": "QQ=="}}}}
    stack_config.keep_key_service("shop", exported, tmp_path)
    found = yaml.safe_load((tmp_path / ".stacks" / "Pulumi.shop.yaml").read_text())
    assert found == {"config": {}, "secretsprovider": "awskms://key", "encryptedkey": "QQ=="}
