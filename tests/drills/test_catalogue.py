"""Every drill of the catalogue is executed once, on a stack that it fits, and meets the default objectives."""

from contextlib import ExitStack

import pytest

from tests.conftest import FIGURE
from tests.drills.drilling import journal_of, run_drill
from tests.drills.places import PLACES
from tests.drills.proof import SECONDS_PER_DRILL, figures, missing_proof
from tests.live.docker_hosts import stack_on, three_hosts
from tests.live.harness import deployed_stack
from tests.smoke.checks import HANG_SECONDS


def pytest_generate_tests(metafunc):
    if "name" in metafunc.fixturenames:
        metafunc.parametrize("name", metafunc.cls.place.drills)


@pytest.mark.release
class Drills:
    """The drills of one place share its stack."""

    @pytest.fixture(scope="class")
    @classmethod
    def machines(cls):
        with ExitStack() as held:
            hosts = cls.place.spec.get("hosts")
            yield hosts and held.enter_context(three_hosts(len(hosts)))

    @pytest.fixture(scope="class")
    @classmethod
    def stack(cls, machines, tmp_path_factory, pytestconfig):
        folder = tmp_path_factory.mktemp("stack")
        if machines:
            with stack_on(machines, "drills", folder, pytestconfig, cls.place.spec) as made:
                made.script("hosts", "join").ok()
                made.script("up").ok()
                yield made
        else:
            with deployed_stack("drills", cls.place.spec, folder, pytestconfig) as made:
                yield made

    def test_drill(self, stack, machines, name, tmp_path, record_property):
        options = [] if name == self.place.drills[0] else ["--no-up"]  # that `up` keeps the roles is shown once for each stack
        options += ["--clients", "6", "--rate", "150"] if machines else []  # the hosts share the CPUs of this machine
        options += machines.power_options(name) if machines else []
        result = run_drill(stack, name, tmp_path, *options, seconds=SECONDS_PER_DRILL)
        journal = journal_of(result, tmp_path)
        record_property(FIGURE, f"{name}: {journal.result}; {figures(journal)}")
        assert missing_proof(journal) == [], result.errors
        result.ok()

    def test_the_stack_is_as_declared_afterwards(self, stack):
        stack.wait_healthy(stack.access(), HANG_SECONDS)
        stack.script("drift").ok()


for _name, _place in PLACES.items():
    if _name == "sites":  # tests/live/standby has the two stacks, and runs the drill
        continue
    globals()[f"Test{_name.title()}"] = type(f"Test{_name.title()}", (Drills,), {"place": _place})
