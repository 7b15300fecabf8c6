"""Issues the certificates of a throwaway stack in a child process, which no fake clock of a test reaches.

Passing the real time would not do: `cryptography` remembers the `datetime` class that it sees first. If that is freezegun's,
it refuses real datetimes for the rest of the process.
"""

import json
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence

from topologies.errors import ToolkitError


def issue_certificates(stack: str, names: Mapping[str, Sequence[str]]) -> tuple[str, dict[str, str]]:
    """Return the certificate of a new authority, and each node's certificate with its key. `names` are by node."""
    done = subprocess.run(
        [sys.executable, "-P", "-m", __name__],
        input=json.dumps({"stack": stack, "names": names}),
        env={**os.environ, "PYTHONPATH": os.pathsep.join(map(str, sys.path))},
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        raise ToolkitError(f"the certificates of {stack} could not be issued: {done.stderr.strip()}")
    ca, nodes = json.loads(done.stdout)
    return ca, nodes


if __name__ == "__main__":
    from topologies.security.node_certificates import renewed

    issued = renewed(json.load(sys.stdin), {})
    json.dump([issued["ca"], issued["nodes"]], sys.stdout)
