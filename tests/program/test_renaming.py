"""A program whose components are not those of Pulumi's state."""

import pulumi
import pytest

import topologies
from tests.program.test_component import declare, engine  # noqa: F401 - a fixture
from topologies.provision import component
from topologies.provision.resources import renaming
from topologies.stack import consent
from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import COMPONENT_TYPE, CREDENTIALS_TYPE

ROOT = "urn:pulumi:dev::shop::"


def deployed(name, parent="", stack=None, is_complete=True):
    path = f"{ROOT}{parent}{COMPONENT_TYPE}$"
    outputs = {"inventory": {"stack": stack or f"shop-dev-{name}"}}
    credentials = {"urn": f"{path}{CREDENTIALS_TYPE}::{name}-credentials", "type": CREDENTIALS_TYPE}
    convergence = {"urn": f"{path}{CONVERGENCE_TYPE}::{name}-convergence", "type": CONVERGENCE_TYPE, "outputs": outputs}
    return [credentials, convergence] if is_complete else [credentials]


@pytest.fixture
def state(monkeypatch):
    resources = []
    monkeypatch.setattr(component, "deployed_resources", lambda: resources)
    monkeypatch.setattr(renaming, "PROGRAM_SECONDS", 0)  # under mocks, a program has no end
    monkeypatch.setattr(renaming, "APPLY_SECONDS", 0)
    return resources


def program(*names):
    return lambda: pulumi.Output.all(*(topologies.Standalone(name).network for name in names))


@pytest.mark.parametrize("leftover", [[], deployed("new", is_complete=False)], ids=["at once", "after a failed first update"])
def test_a_new_stack_does_not_take_the_place_of_another(state, leftover):
    state += [*deployed("old", parent="shop:index:Group$"), *deployed("other"), *leftover]

    async def refusal():
        component._declared().update(dict.fromkeys(["shop-dev-other", "shop-dev-new"]))
        options = component._keeping_data("shop-dev-new", "new", pulumi.ResourceOptions(), renaming.deployed_components(state))
        with pytest.raises(pulumi.RunError) as error:
            await options.depends_on
        return str(error.value)

    _, message = declare(lambda: pulumi.Output.from_input(refusal()))
    assert "an empty stack shop-dev-new and remove stack shop-dev-old with its data" in message


@pytest.mark.parametrize("names", [("new", "old", "other"), ("old", "other", "new"), ("other",)])
def test_a_stack_may_be_added_or_removed_alone(state, names):
    state += [*deployed("old"), *deployed("other")]
    assert declare(program(*names))[1] == [f"redis-shop-dev-{name}" for name in names]


def test_a_stack_whose_loss_is_accepted_may_be_replaced(state, monkeypatch):
    state += deployed("old")
    monkeypatch.setenv(consent.VARIABLE, "shop-dev-old")
    assert declare(program("new"))[1] == ["redis-shop-dev-new"]


def test_a_renamed_pulumi_stack_is_refused(state):
    state += deployed("cache", stack="shop-test-cache")
    with pytest.raises(pulumi.RunError, match="stack shop-test-cache cannot become shop-dev-cache"):
        declare(program("cache"))


def test_a_component_that_had_a_parent_gets_its_former_urn_as_an_alias():
    (former,) = renaming.deployed_components(deployed("cache", parent="shop:index:Group$")).values()
    options = renaming.with_former_urn(pulumi.ResourceOptions(aliases=["own"]), former)
    assert options.aliases == ["own", f"{ROOT}shop:index:Group${COMPONENT_TYPE}::cache"]
