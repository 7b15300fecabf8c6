"""What a clone takes over from the stack, and what counts as its own edit."""

import pytest
import yaml

from topologies.stack.deployed_settings import Deployed, missed_changes, refusal
from topologies.stack.stack_config import StackConfig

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
def config(tmp_path):
    (made := StackConfig("shop", tmp_path)).create()
    return made


def test_a_file_that_a_program_has_rewritten_is_known_by_its_salt(config):
    config.file.write_text(SALT)
    deployed = Deployed(values={"replicas": "2"}, file=config.file_id())
    assert refusal(config, {}, deployed) is None
    config.file.write_text("encryptionsalt: v1:other\n")
    assert "replicas: 2" in refusal(config, {}, deployed).text


@pytest.mark.parametrize(("salt", "is_refused"), [(SALT, False), ("", True)])
def test_a_stack_of_an_earlier_release_takes_edits_only_from_a_file_that_was_used(salt, is_refused, config):
    config.file.write_text(f"{salt}config:\n  redis-topologies:spec: a.yaml\n")
    assert bool(refusal(config, {"spec": "a.yaml"}, Deployed(values={"spec": "a.yaml", "replicas": "2"}))) is is_refused


def test_the_note_is_a_comment_whatever_the_settings_hold(config):
    for values in ({"a": "1"}, {"users.x": 'line\nbreak \u2028 "é" # :'}):
        config.note_base(values)
        assert config.noted_base() == values
    assert yaml.safe_load(config.file.read_text()) == {"config": {}}


def test_a_new_clone_goes_on_with_the_key_service_of_the_state(config):
    exported = {"deployment": {"secrets_providers": {"type": "cloud", "state": {"url": "awskms://key", "encryptedkey": "QQ=="}}}}
    config.keep_key_service(exported)
    found = yaml.safe_load(config.file.read_text())
    assert found == {"config": {}, "secretsprovider": "awskms://key", "encryptedkey": "QQ=="}
