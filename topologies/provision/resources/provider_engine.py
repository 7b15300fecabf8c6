"""Checks that Pulumi's Docker provider reaches the engine of a stack. The provider's environment is set before the program runs.

Our own commands set it correctly. Under plain `pulumi`, the program can only say what to export.
"""

import os
from pathlib import Path

import pulumi
from requests.utils import should_bypass_proxies

from topologies.docker.engine.docker_context import DEFAULT_ADDRESS, chosen_endpoint
from topologies.docker.engine.engine_affinity import difference, engine_of, record_engine
from topologies.docker.engine.http_proxy import has_proxy, tcp_machine
from topologies.docker.engine.tunnel import reach_stack
from topologies.errors import InvalidInput
from topologies.spec.fields.stack import LOOPBACK, Spec


def bind_to_engine(spec: Spec, stack: str, owner: str) -> None:
    """Record the stack's engine, and open a tunnel if it needs one. Raises ToolkitError if the provider would use another."""
    chosen = chosen_endpoint()
    if spec.hosts and not spec.backup.needs_agent:  # the stack has no objects on this environment's engine
        return
    if (own := engine_of(stack, lambda: owner)) != chosen:
        raise InvalidInput(f"{difference(stack, own, chosen)}; {_remedy(own.address)}")
    if not spec.hosts and chosen.address != DEFAULT_ADDRESS and _provider_uses_default_socket():
        raise InvalidInput(
            f"your Docker context leads to {chosen.address}, but Pulumi's provider ignores it and would use {DEFAULT_ADDRESS}; "
            f"{_remedy(chosen.address)}"
        )
    if not spec.hosts and spec.network.publish and spec.network.address == LOOPBACK:
        reach_stack(stack, is_coming=not pulumi.runtime.is_dry_run())
    if not pulumi.runtime.is_dry_run():
        try:
            record_engine(stack, owner)
        except OSError as error:
            pulumi.log.warn(f"the Docker engine of stack {stack} is not recorded, so keep your Docker context: {error}")


def _remedy(address: str) -> str:
    return f"run `export DOCKER_HOST={address}` first"


def _provider_uses_default_socket() -> bool:
    is_told = os.environ.get("DOCKER_HOST") or os.environ.get("DOCKER_CONTEXT") or pulumi.Config("docker").get("host")
    return not is_told and Path(DEFAULT_ADDRESS.removeprefix("unix://")).exists()


def warn_about_proxy(spec: Spec) -> None:
    """Warn if the provider would reach Docker hosts through the HTTP proxy.

    Call it before connecting to the hosts: that adds them to this process's NO_PROXY, but not to the provider's.
    """
    if not has_proxy(os.environ):
        return
    addresses = [host.docker for host in spec.hosts.values()] or [chosen_endpoint().address]
    exempt = os.environ.get("NO_PROXY") or os.environ.get("no_proxy")  # in Go's order
    machines = [
        machine for address in addresses if (machine := tcp_machine(address)) and not should_bypass_proxies(address, exempt)
    ]
    if machines:
        pulumi.log.warn(f"Pulumi's provider takes your HTTP proxy to the Docker hosts; add {','.join(machines)} to NO_PROXY")
