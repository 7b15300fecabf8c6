"""The state is read from its file only where that is certain to give what Pulumi gives."""

import getpass
import json
import sys

import pytest

from topologies.stack.pulumi_cli.failures import NoPassphrase
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.state_file import SECRET, SIGNATURE, revealed
from topologies.stack.pulumi_cli.workspace import Workspace

# Written by Pulumi, with the passphrase "open sesame".
SALT = "v1:tDFaoAy0rPE=:v1:v/6IDX78jqn6GAnO:eLsU2qGg7iYfrn2iNesafB+i4DL2nQ=="
CIPHERTEXT = "v1:E/LLN9eqRZ73yT1i:3Lb0hGY27/QQhSSxSofFEjGRo2VWYqRkhyMK+2m/w6E="
OUTPUTS = {"port": 6379, "credentials": {"app": "s3cret"}}


def checkpoint(version=3, provider=None):
    outputs = {"port": 6379, "credentials": {SIGNATURE: SECRET, "ciphertext": CIPHERTEXT}}
    latest = {
        "secrets_providers": provider or {"type": "passphrase", "state": {"salt": SALT}},
        "resources": [{"type": "pulumi:pulumi:Stack", "outputs": outputs}],
    }
    return json.dumps({"version": version, "checkpoint": {"latest": latest}})


@pytest.fixture(autouse=True)
def file(tmp_path):
    (tmp_path / "Pulumi.yaml").write_text("name: shop\n")
    (folder := tmp_path / ".pulumi/stacks/shop").mkdir(parents=True)
    for name in ("dev.json", "dev.json.bak"):
        (folder / name).write_text(checkpoint())
    return folder / "dev.json"


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE_FILE", raising=False)
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "open sesame")
    monkeypatch.setattr(Workspace, "run", lambda *_, **__: '{"from": "Pulumi"}')
    return PulumiStack("dev", Workspace(tmp_path, {"PULUMI_BACKEND_URL": f"file://{tmp_path}"}))


@pytest.mark.parametrize("name", ["dev", "organization/shop/dev"])
def test_outputs_are_decrypted_without_pulumi_and_nothing_is_written(home, tmp_path, name):
    before, home.name = sorted(tmp_path.rglob("*")), name
    assert home.outputs == OUTPUTS
    assert "s3cret" not in json.dumps(home.export())
    assert sorted(tmp_path.rglob("*")) == before


def test_a_passphrase_file_is_found_from_the_project_and_may_end_with_a_newline(home, tmp_path, monkeypatch):
    (tmp_path / "key").write_bytes(b"open sesame\r\n")
    monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE")
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE_FILE", "key")
    assert home.outputs == OUTPUTS


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("", id="empty"),
        pytest.param(checkpoint()[:-40], id="cut off"),
        pytest.param(checkpoint(version=4), id="later format"),
        pytest.param(checkpoint(provider={"type": "cloud", "state": {"url": "awskms://key"}}), id="key service"),
        pytest.param(checkpoint().replace(CIPHERTEXT, CIPHERTEXT[:-8]), id="damaged secret"),
        pytest.param('{"version": 3, "checkpoint": {}}', id="never up"),
    ],
)
def test_an_unusual_file_is_left_to_pulumi(home, file, text):
    file.write_text(text)
    assert home.outputs == {"from": "Pulumi"}


def test_a_stack_that_was_never_up_has_no_deployment(home, file):
    file.write_text('{"version": 3, "checkpoint": {"stack": "organization/shop/dev"}}')
    assert home.export() == {"version": 3, "deployment": None}


def test_a_compressed_state_may_be_the_newer_one(home, file):
    file.with_name("dev.json.gz").touch()
    assert home.export() == {"from": "Pulumi"}


def test_pulumi_judges_a_wrong_passphrase(home, monkeypatch):
    monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "open barley")
    assert home.state == {"from": "Pulumi"}


@pytest.mark.parametrize("is_terminal", [True, False])
def test_a_missing_passphrase_is_asked_for_at_a_terminal_alone(home, monkeypatch, is_terminal):
    def refuse(*_, **__):
        raise NoPassphrase("set it")

    monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE")
    monkeypatch.setattr(Workspace, "run", refuse)
    monkeypatch.setattr(sys.stdin, "isatty", lambda: is_terminal)
    monkeypatch.setattr(getpass, "getpass", lambda _prompt: "open sesame")
    if is_terminal:
        assert revealed(home.unlock())["deployment"]["resources"][0]["outputs"] == OUTPUTS
    else:
        with pytest.raises(NoPassphrase):
            home.unlock()
