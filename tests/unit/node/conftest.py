import sys

import pytest


@pytest.fixture(autouse=True)
def on_linux():
    if sys.platform != "linux":
        pytest.skip("the scripts of nodes run in Linux containers, and read /proc")
