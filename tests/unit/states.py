"""Exported Pulumi states with the stack `shop`."""

from topologies.stack.kept import CONVERGENCE_TYPE
from topologies.stack.program_state import COMPONENT_TYPE, CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.state_file import STACK_TYPE


def resource(urn, kind="other", parent="root", **fields):
    return {"urn": urn, "type": kind, "parent": parent, "inputs": {}, "outputs": {}, **fields}


def state_of(generation=None, password="first", nodes=("a",), others=(), hour=1, spec=None, provider="1", **inputs):  # noqa: S107
    inventory = {"stack": "shop", "topology": spec and spec.topology, "spec": spec and spec.as_data()}
    credentials = {"passwords": {"app": password}, "logins": {"app": {"issued": password}}}
    resources = [
        resource("root", STACK_TYPE, None, outputs={"hour": hour}),
        resource("docker", "pulumi:providers:docker", None, id=provider, custom=True),
        resource("shop", COMPONENT_TYPE),
        resource(
            "credentials",
            CREDENTIALS_TYPE,
            "shop",
            inputs={"stack": "shop", "generation": generation, **inputs},
            outputs=credentials,
        ),
        *(resource(name, parent="shop", id=name, provider=f"docker::{provider}") for name in nodes),
        resource("convergence", CONVERGENCE_TYPE, "shop", outputs={"inventory": inventory}, dependencies=list(nodes)),
        *others,
    ]
    header = {"manifest": {"time": f"2026-01-01T{hour:02}:00:00.123456789Z"}, "secrets_providers": {"type": "passphrase"}}
    return {"version": 3, "deployment": {**header, "resources": resources}}
