"""The power of a host is cut by the user's own commands; their failure is a failure of the drill."""

from pathlib import Path

import pytest

from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.power_switch import PowerSwitch


def test_the_command_gets_the_name_of_the_host(tmp_path: Path) -> None:
    switch = PowerSwitch(off=f"echo off >> {tmp_path}/{{host}}", on=f"echo on >> {tmp_path}/{{host}}")
    for host in ("a", "b"):
        switch.press(switch.off, host)
    switch.press(switch.on, "b")
    assert {file.name: file.read_text().split() for file in tmp_path.iterdir()} == {"a": ["off"], "b": ["off", "on"]}


def test_a_command_that_fails_is_told_with_its_reason() -> None:
    switch = PowerSwitch(off="echo no such machine {host} >&2; exit 3", on="true")
    with pytest.raises(FaultFailed, match="no such machine a"):
        switch.press(switch.off, "a")
