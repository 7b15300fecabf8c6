"""Issues the certificates of a throwaway stack in a child process, which no fake clock of a test reaches.

Passing the real time would not do: `cryptography` remembers the `datetime` class that it sees first. If that is freezegun's,
it refuses real datetimes for the rest of the process.
"""

import json
import os
import subprocess
import sys
from typing import Any

from topologies.errors import ToolkitError
lazy from topologies.plan.certificates import NO_CERTIFICATES, NodeCertificates, certified_names
lazy from topologies.plan.nodes import Plan
lazy from topologies.security.bus_certificate import bus_certificate
lazy from topologies.security.node_certificates import renewed


def issue_certificates(plan: Plan) -> NodeCertificates:
    """New certificates for the nodes, as far as the spec needs any."""
    if not (plan.spec.tls.is_on or plan.spec.has_bus_certificate):
        return NO_CERTIFICATES
    done = subprocess.run(
        [sys.executable, "-P", "-m", __name__],
        input=json.dumps({"stack": plan.stack, "names": certified_names(plan)}),
        env={**os.environ, "PYTHONPATH": os.pathsep.join(map(str, sys.path))},
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        raise ToolkitError(f"the certificates of {plan.stack} could not be issued: {done.stderr.strip()}")
    return NodeCertificates(**json.loads(done.stdout))


def _issue(request: dict[str, Any]) -> dict[str, Any]:
    """The fields of `NodeCertificates`. Nodes have no names to certify if only the bus has TLS."""
    if not request["names"]:
        return {"bus": bus_certificate(None, {})["file"]}
    issued = renewed(request, {})
    return {"ca": issued["ca"], "nodes": issued["nodes"]}


if __name__ == "__main__":
    json.dump(_issue(json.load(sys.stdin)), sys.stdout)
