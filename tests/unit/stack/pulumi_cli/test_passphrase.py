"""A wrong or missing passphrase is named, and never replaced by a new one."""

import pytest

from topologies.stack.pulumi_cli.failures import error_of
from topologies.stack.pulumi_cli.passphrase import FILE_VARIABLE, VARIABLE, default_file
from topologies.stack.spec_project import SpecProject, built_in_folder


@pytest.fixture
def workspace(monkeypatch):
    monkeypatch.delenv(VARIABLE, raising=False)
    monkeypatch.delenv(FILE_VARIABLE, raising=False)
    return SpecProject(built_in_folder()).workspace


@pytest.mark.parametrize(
    ("environment", "advice"),
    [
        ({VARIABLE: "hunter2"}, f"`unset {VARIABLE}`"),
        ({VARIABLE: "hunter2", FILE_VARIABLE: "/key"}, f"that of {VARIABLE}; run `unset {VARIABLE}` to use the one in /key"),
        ({FILE_VARIABLE: "/key"}, f"`unset {FILE_VARIABLE}`"),
    ],
)
@pytest.mark.usefixtures("workspace")
def test_a_variable_that_hides_the_default_passphrase_is_named(environment, advice):
    message = str(error_of("incorrect passphrase", "shop", "file://state", environment))
    assert advice in message and "hunter2" not in message


def test_a_missing_file_is_not_created_again_while_there_are_stacks(workspace):
    (stacks := workspace.backend_folder / ".pulumi/stacks/redis-topologies").mkdir(parents=True)
    (stacks / "shop.json").write_text("{}")
    default_file().unlink()
    assert FILE_VARIABLE not in SpecProject(built_in_folder()).workspace.variables
    assert f"{default_file()} is missing" in str(error_of("passphrase must be set", "shop", "file://state", {}))
