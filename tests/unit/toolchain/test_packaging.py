"""What an installed package needs."""

import re
import tomllib

from topologies.paths import PROJECT_FOLDER

ONLY_FOR_TESTS = {"jsonschema"}


def test_the_wheel_asks_for_the_packages_that_a_checkout_installs() -> None:
    project = tomllib.loads((PROJECT_FOLDER / "pyproject.toml").read_text())["project"]
    asked = {re.split(r"[<>=]", one)[0] for one in project["dependencies"]}
    listed = (PROJECT_FOLDER / "requirements.in").read_text().partition("# Tests and checks")[0]
    assert asked - {"pip"} == set(re.findall(r"^([a-z][a-z0-9-]*)", listed, re.MULTILINE)) - ONLY_FOR_TESTS
