"""Creates a throwaway stack through the Docker API, from the same plan, container descriptions and convergence as a real one."""

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from docker.errors import APIError

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, create_container
from topologies.docker.containers.node_description import node_description
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.docker.engine.location import is_engine_remote
from topologies.docker.engine.tunnel import tunnel_to
from topologies.docker.images.engine_choice import with_engine
from topologies.docker.images.provide import provide_image
from topologies.docker.volumes.copy_to_volume import archive
from topologies.endpoint.container import IMAGE as ENDPOINT_IMAGE
from topologies.endpoint.container import endpoint_description
from topologies.endpoint.files import endpoint_files
from topologies.errors import CheckFailed, Unreachable
from topologies.plan import outputs
from topologies.plan.certificates import NodeCertificates
from topologies.plan.config_files import CONFIG, shared_files, stack_files
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import CLIENT_IMAGE, Plan, make_plan
from topologies.security.acl_rules import DATA_NODES, user_names
from topologies.security.password_generations import credentials
from topologies.servers.tls_handshake import fingerprint
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.load import spec_from_data
from topologies.spec.user_names import APPLICATION_USER
from topologies.stack.inventory import Access, Credentials, Inventory
from topologies.stack.ownership import THROWAWAY_OWNER
from topologies.throwaway.certificates import issue_certificates
from topologies.throwaway.engine_limits import fitted_to_engine
from topologies.throwaway.isolation import isolated
from topologies.throwaway.lease import create_carrier, hold_lease, lease_files, leased
from topologies.throwaway.names import new_name
from topologies.throwaway.network import claim_network
from topologies.throwaway.removal import SANDBOX, remove_abandoned, remove_stack
from topologies.util.progress import Report
lazy from topologies.throwaway.ready import first_interpretation, make_ready

AT_ONCE = 8

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class ThrowawayStack:
    """A throwaway stack that is ready. `connection` has the format of a real stack's output `connection`."""

    access: Access
    connection: Mapping[str, Any] = field(repr=False)
    fitted: Sequence[str] = ()
    """A sentence for each limit of the spec that was lowered for this engine."""

    @property
    def name(self) -> str:
        return self.access.inventory.stack


@dataclass(frozen=True)
class _Secrets:
    passwords: dict[str, str] = field(repr=False)
    logins: Mapping[str, Any]
    certificates: NodeCertificates = field(repr=False)


@contextmanager
def throwaway_stack(
    spec: Mapping[str, Any],
    purpose: str = SANDBOX,
    for_stack: str | None = None,
    progress: Report = log.info,
    create_volumes: Callable[[Plan], None] = lambda _plan: None,
    all_rights: bool = False,
) -> Iterator[ThrowawayStack]:
    """A stack with the `isolated` part of a spec, on this environment's Docker engine; removed at the end, whatever happens.

    `for_stack` is the stack whose rehearsal or twin it is; a process can have one at a time. `create_volumes` may create data
    volumes in its own way, with the plan's labels. With `all_rights`, the application's user may send any command.

    Raises InvalidInput for the spec, and other ToolkitErrors.
    """
    name = new_name(for_stack, purpose)
    checked = spec_from_data(isolated(spec), f"the spec of this {purpose}", name)
    labels = owned_objects.labels(purpose, for_stack or name)
    with ExitStack() as held:
        client = docker_client(LOCAL_HOST)
        held.callback(client.close)
        checked = with_engine(checked, name, {LOCAL_HOST: client})
        with _docker_errors(name):
            checked, fitted = fitted_to_engine(checked, client)
        for sentence in fitted:
            progress(sentence)
        if all_rights:  # after the checks, which let no spec redefine this user
            checked = checked.model_copy(update={"users": {**checked.users, APPLICATION_USER: DATA_NODES["admin"]}})
        if checked.endpoint:
            provide_image(client, ENDPOINT_IMAGE)  # a build must not begin while nodes wait for their lease
        if is_engine_remote():
            provide_image(client, CLIENT_IMAGE)
        if for_stack:
            remove_abandoned(client, purpose, for_stack)
        held.callback(_remove, client, name, purpose, for_stack or name, progress)
        progress(f"creating {name}")
        # Ctrl-C interrupts only the main thread. So every request in the pool has ended before the removal lists what exists.
        with _docker_errors(name), ThreadPoolExecutor(AT_ONCE) as pool:
            is_exposed = forwards_from_neighbours(client.info())
            plan_for = partial(make_plan, checked, name, owner=THROWAWAY_OWNER, labels=labels, is_exposed=is_exposed)
            plan = pool.submit(claim_network, client, checked, name, plan_for).result()
            create_volumes(plan)
            stack = _start(client, pool, plan, held)
        yield replace(stack, fitted=fitted)


def _start(client: Any, pool: Executor, plan: Plan, held: ExitStack) -> ThrowawayStack:
    """Create volumes and containers, and wait until the stack is ready.

    Primaries start first: in a cluster they refuse writes for two seconds, and the remaining work fits into that time.
    """
    new_secrets = pool.submit(_new_secrets, plan)  # certificates take as long as Docker needs for the first containers
    # Pulumi's provider ignores `pids`, so a deployed endpoint has no such limit, and one here would count as drift.
    endpoints = [replace(endpoint_description(plan, entry), pids=None) for entry in planned_endpoints(plan)]
    containers = [leased(found) for found in (*(node_description(plan, node) for node in plan.nodes), *endpoints)]
    volumes = {plan.config_volume: plan.labels} | {node.volume: node.labels for node in plan.nodes}
    first = [container for container in containers if container.name in {node.container for node in plan.primaries[:AT_ONCE]}]

    _finish(pool.submit(client.api.create_volume, name, labels=dict(labels)) for name, labels in volumes.items())
    files = pool.submit(lambda: _write_files(client, plan, new_secrets.result()))
    tunnel = pool.submit(held.enter_context, tunnel_to(plan.stack) if is_engine_remote() else nullcontext())

    def start(container: ContainerDescription) -> None:
        created = create_container(client, container)
        files.result()
        created.start()

    _finish(pool.submit(start, container) for container in first)
    lease = pool.submit(held.enter_context, hold_lease(client, plan.carrier))
    others = [pool.submit(start, container) for container in containers if container not in first]
    finish_setup = make_ready  # its import is slow, so it loads here, while Docker works

    _finish([lease, tunnel, *others])
    secrets = new_secrets.result()
    image_id = client.api.inspect_image(plan.image)["Id"]
    if plan.spec.parameters or plan.spec.users:
        plan = plan.interpreted(first_interpretation(_access(plan, secrets, image_id, ""), plan.spec))
    observation = finish_setup(_access(plan, secrets, image_id, ""))
    version = " ".join(sorted({node.info.version for node in observation.nodes if node.info}))
    connection = outputs.connection(plan, secrets.passwords, secrets.certificates.ca)
    return ThrowawayStack(_access(plan, secrets, image_id, version), connection)


def _finish(jobs: Iterable[Future[Any]]) -> None:
    for job in list(jobs):
        job.result()


def _new_secrets(plan: Plan) -> _Secrets:
    made = credentials(user_names(plan.spec), {}, {})
    return _Secrets(made["passwords"], made["logins"], issue_certificates(plan))


def _write_files(client: Any, plan: Plan, secrets: _Secrets) -> None:
    files = shared_files() | lease_files() | stack_files(plan, secrets.passwords, secrets.certificates, secrets.logins)
    files |= endpoint_files(plan)
    create_carrier(client, plan)
    client.api.put_archive(plan.carrier, CONFIG, archive(files))


def _access(plan: Plan, secrets: _Secrets, image_id: str, version: str) -> Access:
    shown = {node: fingerprint(pem) for node, pem in secrets.certificates.nodes.items()}
    inventory = outputs.inventory(plan, image_id, version, secrets.certificates.ca, shown, secrets.logins)
    return Access(inventory=Inventory.model_validate(inventory), credentials=Credentials.of(secrets.passwords))


@contextmanager
def _docker_errors(name: str) -> Iterator[None]:
    try:
        yield
    except APIError as error:
        raise Unreachable(f"Docker cannot create {name}: {error.explanation or error}") from None


def _remove(client: Any, name: str, purpose: str, for_stack: str, progress: Report) -> None:
    progress(f"removing {name}")
    try:
        remove_stack(client, name, purpose, for_stack)
    except KeyboardInterrupt:
        remove_stack(client, name, purpose, for_stack)
        raise
    except (CheckFailed, Unreachable) as error:  # must not hide the result, or the error that ended the stack
        log.warning("%s; the next %s removes it", error, purpose)
