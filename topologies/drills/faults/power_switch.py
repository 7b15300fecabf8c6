"""The user's commands that switch a Docker host off and on."""

import subprocess
from dataclasses import dataclass

from topologies.drills.faults.fault_failed import FaultFailed

SWITCH_SECONDS = 60.0


@dataclass(frozen=True)
class PowerSwitch:
    """Shell commands that cut the power of a host and give it back; `{host}` in them is its name in the spec."""

    off: str
    on: str

    def press(self, command: str, host: str) -> None:
        """Run one of the two; raises FaultFailed."""
        line = command.replace("{host}", host)
        try:
            subprocess.run(line, shell=True, check=True, capture_output=True, text=True, timeout=SWITCH_SECONDS)  # noqa: S602
        except subprocess.TimeoutExpired:
            raise FaultFailed(f"`{line}` took longer than {SWITCH_SECONDS:g} s") from None
        except subprocess.CalledProcessError as error:
            raise FaultFailed(f"`{line}` failed: {error.stderr.strip() or f'status {error.returncode}'}") from None
