"""Brings a stack up: its configuration, its images, repairs after an interrupted run, then `pulumi up`."""

from collections.abc import Callable, Mapping, Sequence

import docker

from topologies.errors import ExitCode, InvalidInput, ToolkitError, Unreachable
from topologies.hosts.docker_cli import require_no_other_context
from topologies.hosts.docker_client import clients_or_errors, docker_client, use_no_certificates
from topologies.hosts.images import copy_image
from topologies.hosts.swarm import await_leader
from topologies.monitoring.shared_container import page_directions
from topologies.paths import PROJECT_FOLDER
from topologies.plan.nodes import CLIENT_IMAGE, image_of
from topologies.provision.healing import finish_healing, heal
from topologies.provision.old_copies import delete_old_copies, require_no_old_copies
from topologies.provision.recovery import (
    StackState,
    open_engines,
    recover,
    remove_unknown,
    require_same_machines,
)
from topologies.provision.removals import may_go_on
from topologies.spec.fields.stack import HostSpec, Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.majority_after_loss import survives_loss
from topologies.stack import deployed_settings, pulumi, stack_config
from topologies.stack.absent_hosts import absent_hosts, leave_out
from topologies.stack.lock import UPDATE, alone
from topologies.stack.ownership import backend_folder, backend_url

OWN_IMAGES = "redis-topologies/node:"
AGENT_IMAGE = "client"
MONITORING_IMAGE = "monitoring"
IMAGES_STEP = PROJECT_FOLDER / "toolchain" / "steps" / "images.sh"
IMAGES_TABLE = PROJECT_FOLDER / "images" / "images.tsv"


def bring_up(stack: str, options: Sequence[str] = ()) -> int:
    """Run `pulumi up` with `options` on the user's terminal; returns one of our exit codes.

    Raises Busy while another process changes the stack.
    """
    with alone(stack, UPDATE):
        take_over_settings(stack, _report)
        if stack_config.create(stack):
            _report(f"created {stack_config.GENERATED}/{stack_config.file_name(stack)}")
        spec = stack_config.read_spec(stack, stack_config.settings(stack))
        require_no_other_context([host.docker for host in spec.hosts.values()] or [LOCAL_HOST])
        if not may_go_on(stack, spec, options):
            _report("nothing was changed")
            return ExitCode.INTERRUPTED
        if not spec.hosts:
            use_no_certificates()
        absent = _leave_out_silent_hosts(stack, spec)
        _provide_images(spec)
        _create_in_backend(stack)
        state = recover(stack)
        require_same_machines(stack, state, spec.hosts)
        _clean_newcomers(stack, spec, state)
        engines = open_engines(stack, state)
        heal(stack, state, engines, _report)
        # A preview that nobody answers would only double the time: what cannot work is refused before the first change all the
        # same. The outputs are a hundred lines for programs; people use the commands named below.
        arguments = ["up", "--yes", "--skip-preview", "--suppress-outputs", *state.options, *options]
        code = pulumi.run_in_terminal(arguments, stack, pulumi.ONE_STATE_WRITE if _is_found_by_labels(spec, state) else None)
        if code == ExitCode.OK and spec.hosts and not absent:
            delete_old_copies(stack, _present_hosts(spec), state.volumes, _report)
        if code == ExitCode.OK:
            finish_healing(state, engines, _report, lambda: [pulumi.load_access(stack)])
    if finish(code, "up", stack) == ExitCode.OK and absent:
        _report(f"host {' and '.join(absent)} was left as it is: run `redis-topologies up --stack {stack}` again when it answers")
        return ExitCode.MISSED
    if code == ExitCode.OK:
        _report(
            f"stack {stack} is up; `redis-topologies status --stack {stack}` shows it, "
            f"`redis-topologies verify --stack {stack}` checks it"
        )
        if spec.monitoring is not None:
            _report(f"watch it on {page_directions()}")
    return code


def take_over_settings(stack: str, report: Callable[[str], None]) -> None:
    """Give this clone the settings that were deployed from another one, or that it has lost."""
    try:
        changes = deployed_settings.take_over(stack)
    except pulumi.NoStack:
        return
    for line in deployed_settings.describe(changes):
        report(f"taken over from the deployed stack: {line}")


def _is_found_by_labels(spec: Spec, state: StackState) -> bool:
    """Whether an interrupted update could begin again without any state.

    Not on several hosts, because the state alone tells on which engines something is; not while a backup is restored, of which
    the state knows how far it is; and not where another machine may share the backend.
    """
    return not (state.ids or spec.hosts or spec.restore_from) and backend_folder(backend_url()) is not None


def _present_hosts(spec: Spec) -> dict[str, docker.DockerClient]:
    """A client for each host of the spec that answers; a drained one may be off."""
    return {name: docker_client(host.docker) for name, host in spec.hosts.items() if name not in absent_hosts()}


def finish(code: int, task: str, stack: str) -> int:
    """Tell the user how `up` or `down` goes on after an interruption; raises ToolkitError after a failure."""
    if code == ExitCode.INTERRUPTED:
        print(f"{task}: interrupted; `redis-topologies {task} --stack {stack}` continues from here")
    elif code != ExitCode.OK:
        raise ToolkitError(
            f"stack {stack} is not {task}, for the reason above; `redis-topologies {task} --stack {stack}` tries again"
        )
    return code


def _report(line: str) -> None:
    print(f"up: {line}", flush=True)


def own_images() -> tuple[str, ...]:
    """Names of the node images that this project can build."""
    rows = (line.split("\t") for line in IMAGES_TABLE.read_text().splitlines() if line and not line.startswith("#"))
    return tuple(row[0] for row in rows if row[1].startswith(OWN_IMAGES))


def own_image_name(image: str, known: Sequence[str]) -> str | None:
    """The name under which we build `image`; None for an image that Pulumi pulls. Raises InvalidInput for an unknown engine."""
    if not image.startswith(OWN_IMAGES):
        return None
    name = image.removeprefix(OWN_IMAGES)
    if name not in known:
        raise InvalidInput(
            f"there is no image for {name.replace('-', ' ')}; use {', '.join(one.replace('-', ' ') for one in known)}, "
            f"or name any other image with engine.image"
        )
    return name


def _clean_newcomers(stack: str, spec: Spec, state: StackState) -> None:
    """Remove the containers that a forgotten host still has when it comes back.

    Raises CheckFailed when it is to have nodes again, and still has data.
    """
    known = {*state.engines, *absent_hosts()}
    names = [name for name in spec.hosts if name not in known] if state.engines else []
    engines = {name: docker_client(spec.hosts[name].docker) for name in names}
    remove_unknown(engines.values(), stack, state, certain=True, keeps_data=False)  # other nodes took over its shards
    for name, client in engines.items():
        if not spec.hosts[name].drained:
            require_no_old_copies(stack, name, client)


def _leave_out_silent_hosts(stack: str, spec: Spec) -> tuple[str, ...]:
    """Names of hosts that do not answer, without which this update goes on. Raises Unreachable when too many are missing.

    One that is drained as well is not missed.
    """
    found = clients_or_errors(spec.hosts) if spec.hosts else {}
    errors = {name: error for name, error in found.items() if isinstance(error, Unreachable)}
    for name, error in errors.items():
        if not spec.hosts[name].drained:
            _report(f"host {name} is left as it is: {error}")
    if errors and not survives_loss(len(spec.hosts), len(errors)):
        raise Unreachable(f"{len(errors)} of {len(spec.hosts)} hosts of stack {stack} do not answer, so nothing was changed")
    await_leader(found[name] for name, host in spec.hosts.items() if name not in errors and not host.drained)
    leave_out(errors)
    return tuple(name for name in errors if not spec.hosts[name].drained)


def _provide_images(spec: Spec) -> None:
    """Build or load the images that are missing."""
    node_image = own_image_name(image_of(spec), own_images())
    # On other machines nothing can be built later, when a drill or a backup needs the image.
    helpers = {AGENT_IMAGE: spec.backup.needs_agent or bool(spec.hosts), MONITORING_IMAGE: spec.monitoring is not None}
    names = [*([node_image] if node_image else []), *(name for name, is_needed in helpers.items() if is_needed)]
    if names:
        _build([], names)
    for image in (*([image_of(spec)] if node_image else []), CLIENT_IMAGE) if spec.hosts else ():
        for host in copy_image(image, {name: host for name, host in spec.hosts.items() if name not in absent_hosts()}):
            _report(f"copied the image {image} to host {host}")


def provide_client_image(hosts: Mapping[str, HostSpec]) -> None:
    """Build the image of helper containers if it is missing, and copy it to hosts. Nothing is written to standard output."""
    _build(["sh", "-c", 'exec "$@" >&2', "images"], [AGENT_IMAGE])
    list(copy_image(CLIENT_IMAGE, hosts))


def _build(prefix: Sequence[str], names: Sequence[str]) -> None:
    """Build or load images; `prefix` are the first words of the command."""
    code = pulumi.run_visibly([*prefix, "bash", str(IMAGES_STEP), *names])
    if code != ExitCode.OK:
        raise SystemExit(code if code > 0 else ExitCode.INTERRUPTED)  # the step has said why


def _create_in_backend(stack: str) -> None:
    """Select the stack; create it when the backend does not have it."""
    try:
        pulumi.query(["stack", "select"], stack)
    except pulumi.NoStack:
        if stack_config.remove_salt(stack):
            _report(f"the backend has no stack {stack}; it is created with the current passphrase")
        pulumi.query(["stack", "select", "--create"], stack)
