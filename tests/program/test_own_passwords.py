"""Where the program reads own passwords, and what it does when it cannot."""

import json

import pulumi
import pytest

import topologies
from tests.program.test_component import declare, engine  # noqa: F401 - a fixture
from topologies.errors import InvalidInput
from topologies.provision.resources import own_passwords
from topologies.spec.fields.stack import Spec
from topologies.stack.deployed_spec import VARIABLE
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import CREDENTIALS_TYPE

PASSWORD = " p@ss/wörd with spaces "
STACK = "shop-dev-cache"


@pytest.fixture(autouse=True)
def state(monkeypatch):
    resources = []
    monkeypatch.setattr(own_passwords, "_state", lambda: {"deployment": {"resources": resources}})
    return resources


def spec_with(source):
    return Spec.model_validate({"topology": "standalone", "passwords": {"app": source}})


def credentials_resource(spec, logins=None):
    inputs = {"stack": STACK, "spec": spec.model_dump_json()}
    return {"type": CREDENTIALS_TYPE, "parent": "stack", "inputs": inputs, "outputs": {"logins": logins}}


def given(source):
    """The passwords that reach the provider. They must be secret, and stand in no other input."""
    recorder, _ = declare(lambda: topologies.Standalone("cache", passwords={"app": source()}).inventory)
    (inputs,) = recorder.of_type(":Credentials").values()
    secret = inputs.pop("given")
    assert "p@ss" not in str([resource.inputs for resource in recorder.resources])
    return json.loads(secret["value"])


@pytest.mark.parametrize(("encoding", "end"), [("utf-8", ""), ("utf-8", "\n"), ("utf-8-sig", "\r\n")])
def test_from_a_file(tmp_path, encoding, end):
    (file := tmp_path / "password").write_bytes(f"{PASSWORD}{end}".encode(encoding))
    assert given(lambda: {"file": str(file)}) == {"app": PASSWORD}


def test_from_the_environment(monkeypatch):
    monkeypatch.setenv("SHOP_REDIS", PASSWORD)
    assert given(lambda: {"env": "SHOP_REDIS"}) == {"app": PASSWORD}


def test_from_a_secret_setting_and_never_from_a_plain_one(request):
    request.addfinalizer(lambda: pulumi.runtime.set_all_config({}, []))
    pulumi.runtime.set_all_config({"shop:redis": PASSWORD}, [])
    with pytest.raises(pulumi.RunError, match=r"stored unencrypted; run `.* config set --secret shop:redis --stack dev`"):
        given(lambda: {"config": "shop:redis"})
    pulumi.runtime.set_all_config({"shop:redis": PASSWORD}, ["shop:redis"])
    assert given(lambda: {"config": "shop:redis"}) == {"app": PASSWORD}


@pytest.mark.parametrize("wrap", [pulumi.Output.secret, pulumi.Output.from_input, str])
def test_from_an_argument(wrap):
    assert given(lambda: wrap(PASSWORD)) == {"app": PASSWORD}


@pytest.mark.parametrize(
    ("value", "said"),
    [(None, "is not set"), (" \n", "is empty"), ("p@ss\nword", "several lines"), ("p@ss" * 300, "more than 1024")],
)
def test_a_new_stack_is_refused_without_a_usable_password(monkeypatch, value, said):
    if value is not None:
        monkeypatch.setenv("SHOP_REDIS", value)
    with pytest.raises(InvalidInput, match=f"the password of app comes from .* SHOP_REDIS, which .*{said}") as refusal:
        own_passwords.own_password_inputs(STACK, spec_with({"env": "SHOP_REDIS"}))
    assert "p@ss" not in str(refusal.value)


def test_a_source_that_is_gone_keeps_the_password_but_a_new_source_must_exist(state, tmp_path, monkeypatch):
    warnings = []
    monkeypatch.setattr(pulumi.log, "warn", warnings.append)
    source = {"file": str(tmp_path / "gone")}
    state.append(credentials_resource(spec_with(source)))
    assert given(lambda: source) == {}
    assert any(warning.endswith("app keeps the password that it has") for warning in warnings)
    with pytest.raises(pulumi.RunError, match="mistyped, which cannot be read"):
        given(lambda: {"file": str(tmp_path / "mistyped")})


def test_other_commands_than_up_read_no_source(monkeypatch):
    monkeypatch.setenv(VARIABLE, "{}")
    monkeypatch.setenv("SHOP_REDIS", PASSWORD)
    assert own_passwords.own_password_inputs(STACK, spec_with({"env": "SHOP_REDIS"})).keys() == {"own"}


def test_a_grace_period_counts_as_announced_once_the_servers_have_it(state):
    ends = "2027-01-01T00:00:00+00:00"
    inventory = {"stack": STACK, "logins": {"app": {"expires": {"1": ends}}}}
    state.append(credentials_resource(spec_with({"env": "A"}), {"app": {"expires": {"1": ends, "2": ends}}, "admin": {}}))
    state.append({"type": CONVERGENCE_TYPE, "parent": "stack", "outputs": {"inventory": inventory}})
    assert own_passwords.unannounced({"deployment": {"resources": state}}, STACK) == {"app": ["2"]}
