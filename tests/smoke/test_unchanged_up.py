"""A stack with an unusual value in each field that reaches a container."""

from tests.live.harness import deployed_stack
from tests.live.unchanged_up import assert_up_replaces_nothing, carrying_specs


def test_a_second_up_a_refresh_and_a_third_up_replace_nothing(tmp_path, pytestconfig):
    spec = carrying_specs()[0] | {"network": {}}  # this machine may use that subnet or those ports
    with deployed_stack("unchanged", spec, tmp_path, pytestconfig) as stack:
        assert_up_replaces_nothing(stack)
