"""Each resource option of the installed Pulumi is tested and has a row in the guide."""

import inspect
from pathlib import Path

import pulumi
import pytest

from tests.pulumi_options import SET_AT_ONCE, TESTED_ELSEWHERE
from topologies.provision.resources.component_options import REFUSED

GUIDE = Path(__file__).parents[3] / "docs" / "guide" / "integrate.md"


@pytest.mark.parametrize("option", inspect.signature(pulumi.ResourceOptions).parameters)
def test_an_option_works_has_no_effect_or_is_refused(option):
    assert [*SET_AT_ONCE, *TESTED_ELSEWHERE, *REFUSED].count(option) == 1
    (row,) = [line for line in GUIDE.read_text().splitlines() if line.startswith("| ") and f"`{option}`" in line.split("|")[1]]
    assert row.split("|")[2].strip().startswith("Refused") == (option in REFUSED)
