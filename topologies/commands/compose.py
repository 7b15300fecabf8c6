"""Leads the Redis service of a Compose project to a stack, through an override file."""

from contextlib import closing
from dataclasses import replace
from typing import Annotated, Any

import typer

from topologies.commands._command import StackOption
from topologies.commands._output import make_console
from topologies.errors import CheckFailed, ToolkitError, UsageError
from topologies.remedies import Advice, Remedy, by_hand
lazy from topologies.commands.migrate import progress_output, show
lazy from topologies.compose import forwarder, override
lazy from topologies.compose.override import Change
lazy from topologies.compose.override_file import read_override
lazy from topologies.compose.project import ComposeProject, choose_service, container_of, projects_sharing, read_project
lazy from topologies.compose.service import server_of_service
lazy from topologies.compose.services import Clients, run_compose
lazy from topologies.docker.engine.docker_client import docker_client
lazy from topologies.docker.engine.exposure import forwards_from_neighbours
lazy from topologies.docker.images.image_recipes import FORWARDER_IMAGE
lazy from topologies.docker.images.provide import provide_image
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.migration.cut_over import cut_over
lazy from topologies.migration.record import Record, read_record
lazy from topologies.migration.same_password import accepts_login_of
lazy from topologies.migration.source_server import Login
lazy from topologies.operations.saving import save_copied_keys
lazy from topologies.plan.nodes import FORWARDER_LABEL
lazy from topologies.spec.host_names import LOCAL_HOST
lazy from topologies.stack.inventory import Access
lazy from topologies.util.waiting import wait_until

READY_SECONDS = 60.0


def main(
    stack: StackOption,
    service: Annotated[str | None, typer.Option(metavar="NAME", help="The service; default: the only one with Redis.")] = None,
    undo: Annotated[bool, typer.Option("--undo", help="Give the project its own service back.")] = False,
    accept_loss: Annotated[bool, typer.Option("--accept-loss", help="Go on without the data of the service.")] = False,
    switch: Annotated[
        bool, typer.Option("--switch", help="Also stop its clients, cut over, replace its container, and start them again.")
    ] = False,
    keep_running: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME", help="With --switch: a client that holds no lock, and may get errors instead; repeatable."),
    ] = None,
    are_stopped: Annotated[
        bool, typer.Option("--stopped", help="With --switch, for a service that cannot block writes: it has no other clients.")
    ] = False,
) -> None:
    """Write an override in which the Redis service of the Compose project in this folder leads to the stack.

    Your own files stay as they are. Without --switch, no container changes until you run `docker compose up`.
    """
    if switch and undo:
        raise UsageError("--undo changes no container, so leave --switch out")
    if (keep_running or are_stopped) and not switch:
        raise UsageError("--keep-running and --stopped are options of --switch; add that")
    project = read_project()
    if undo:
        _undo(project, stack.name, service)
        return
    access = stack.access()
    name = choose_service(project, service)
    spared = [choose_service(project, client) for client in keep_running or ()]
    forwarder.require_one_address(access.inventory)
    forwarder.require_replaceable(project, name, stack.name)
    container = container_of(project, name)
    is_forwarder = container is not None and container.labels.get(FORWARDER_LABEL) == stack.name
    record = read_record(stack.name)
    cuts_over = switch and _is_source(container, record)
    if not cuts_over:
        _require_open(access, name, is_source=_is_source(container, record))
    if not accept_loss:
        options = ("--service", name, *(["--switch"] if switch else []), "--accept-loss")
        anyway = Remedy.COMPOSE(stack.name, *options, when="if you do not need it", gives_up="that data")
        _require_own_files(project, name, stack.name, anyway)
        if not (cuts_over or is_forwarder):
            _require_moved_data(project, name, stack.name, container=container, record=record, anyway=anyway)

    change = _prepare(project, name, access)
    if switch:
        _require_read_by_compose(change)
    if not is_forwarder:  # else it has the address that the trial needs
        _try_forwarder(change)
    console = make_console()
    if not switch:
        change.save()
        console.print(f"wrote {change.file}, in which {name}:{change.port} leads to stack {stack}", soft_wrap=True)
        console.print(_how_to_apply(change), soft_wrap=True)
        return
    clients = Clients(project, name, change.port, spared, console.print)
    try:
        if cuts_over:
            _cut_over(access.accepting_eviction(accept_loss), are_stopped, clients)
        _replace_container(change, clients)
        clients.start()
    finally:
        if clients.stopped:
            make_console(stderr=True).print(f"stopped until you run the same command again: {', '.join(clients.stopped)}")
    save_copied_keys(access, console.print)  # only now, because the clients need not wait for it
    console.print(f"{name}:{change.port} leads to stack {stack}, through {change.file}", soft_wrap=True)


def _undo(project: ComposeProject, stack: str, service: str | None) -> None:
    file = override.override_path(project)
    override.save_override(project, file, override.without_stack(file, stack, service))
    override.remove_if_unused(project, file)
    console = make_console()
    console.print(f"{'changed' if file.exists() else 'removed'} {file}; your own service lacks what stack {stack} got since")
    console.print(f"to copy that, start only that service, and run `{Remedy.MIGRATE_BACK(stack).command()}`", soft_wrap=True)


def _is_source(container: Any, record: Record | None) -> bool:
    """Whether a migration copies the data of this container, or of the stack that it leads to."""
    if container is None or record is None:
        return False
    server = record.source.primaries[0]
    if server.is_container:
        return bool(server.host == container.name) and FORWARDER_LABEL not in container.labels
    return bool(record.source.stack) and record.source.stack == container.labels.get(FORWARDER_LABEL)


def _require_open(access: Access, service: str, is_source: bool) -> None:
    try:
        observe_stack(access).require_open("the override")
    except ToolkitError as error:
        if is_source:
            switch = Remedy.COMPOSE(access.inventory.stack, "--service", service, "--switch", when="To do both in one step")
            error.add(". ", switch)
        raise


def _require_moved_data(
    project: ComposeProject, service: str, stack: str, *, container: Any, record: Record | None, anyway: Advice
) -> None:
    """Raise CheckFailed if the override would replace a server from which the stack has not taken over."""
    if record and record.state == "moved":
        source = record.source.primaries[0]
        if container is None or not source.is_container or source.host == container.name:
            return
    problem = f"stack {stack} has not taken over the data of the service {service}"
    if container is not None:
        former_stack = container.labels.get(FORWARDER_LABEL)
    else:
        former_stack = override.stack_behind(override.override_path(project), service)
    if former_stack == stack:
        return
    migrate = Remedy.MIGRATE(stack, "--from", f"stack:{former_stack}" if former_stack else f"compose:{service}")
    if container is None and not former_stack:
        problem += f", which may be in a volume or in another project: the project {project.config['name']} has no such container"
        migrate = replace(migrate, first="start the service, or export COMPOSE_PROJECT_NAME with the name that it runs under")
    raise CheckFailed(f"{problem}. Nothing was written", migrate, anyway)


def _require_own_files(project: ComposeProject, service: str, stack: str, anyway: Advice) -> None:
    """Raise CheckFailed if a new override would also lead other projects away from their data."""
    if override.stack_behind(override.override_path(project), service) == stack:
        return
    if others := projects_sharing(project, service):
        raise CheckFailed(
            f"the override would also replace the service {service} of {', '.join(others)}, which Compose has started from the "
            f"same files as {project.config['name']}, and the stack lacks that data. Nothing was written",
            by_hand("give each project a folder of its own"),
            anyway,
        )


def _prepare(project: ComposeProject, name: str, access: Access) -> Change:
    """Provide the image, describe the forwarder, and say what clients will notice."""
    inventory = access.inventory
    server = server_of_service(project, name)
    with closing(docker_client(LOCAL_HOST)) as client:
        provide_image(client, FORWARDER_IMAGE)
        image = client.images.get(FORWARDER_IMAGE).attrs
        is_exposed = forwards_from_neighbours(client.info())
    platform = f"{image['Os']}/{image['Architecture']}"
    service = forwarder.forwarder(project, name, server.port, inventory, platform=platform, is_exposed=is_exposed)
    console = make_console()
    for note in forwarder.differences(project.services[name], server.port):
        console.print(f"note on {name}: {note}")
    if server.password is not None and not accepts_login_of(access, Login("", server.password)):
        console.print(f"warning: stack {inventory.stack} has another login than {name}, so applications must change theirs")
    return Change(project, override.override_path(project), name, server.port, service, inventory)


def _require_read_by_compose(change: Change) -> None:
    """Raise UsageError if the next `docker compose up` would bring the former service back, with outdated data."""
    project, file = change.project, change.file
    if override.is_read_by_compose(project, file):
        return
    override.save_override(project, file, read_override(file))  # Compose fails if the variable names a missing file
    raise UsageError(
        f"Compose does not read {file.name} automatically, so your next `docker compose up` would undo the switch. No container "
        "was changed. Set this variable in .env, add the file to any `-f` that you use, and run the same command again:\n"
        + override.variable_with(project, file)
    )


def _try_forwarder(change: Change) -> None:
    """Raise CheckFailed unless Compose can start the forwarder, and a node answers through it."""
    trial = forwarder.for_trial(change.service, change.inventory.network.name)
    content = override.with_forwarder(change.file, change.name, trial, change.inventory)
    try:
        with override.draft_of(change.file, content) as draft:
            run_compose(change.project, draft, "run", "--rm", "--no-deps", "--no-TTY", change.name)
    except CheckFailed as error:
        status = Remedy.STATUS(change.inventory.stack, when="if the stack is the cause")
        raise CheckFailed(f"the forwarder does not work, so {change.name} stays as it is: ", error, status) from None


def _cut_over(access: Access, are_stopped: bool, clients: Clients) -> None:
    """Move the writes to the stack. The clients run during the long comparison, and again if the service keeps its writes."""
    stack = access.inventory.stack
    try:
        with progress_output() as (say, report):
            done = cut_over(access, are_stopped, say, report, before_last_changes=lambda: clients.stop(stack))
    except ToolkitError, KeyboardInterrupt:
        record = read_record(stack)
        if clients.has_stopped and record and record.state == "copying" and not record.users:
            clients.start()
        raise
    show(done, f"stack {stack} is open", as_json=False)


def _replace_container(change: Change, clients: Clients) -> None:
    project, name = change.project, change.name
    change.save()
    container = container_of(project, name)
    digest = change.service["labels"][forwarder.DIGEST_LABEL]
    if container is None or container.status != "running" or container.labels.get(forwarder.DIGEST_LABEL) != digest:
        clients.stop(change.inventory.stack)
        run_compose(project, change.file, "up", "--detach", "--no-deps", name)

    def problem() -> str:
        started = container_of(project, name)
        if started.status != "running":
            return f"it is {started.status}"
        return "no node answers through it" if started.exec_run(forwarder.health_command(change.port)).exit_code else ""

    logs = Remedy.DOCKER_LOGS(None, container_of(project, name).name)
    wait_until(f"the forwarder {name}", problem, READY_SECONDS, remedy=logs)


def _how_to_apply(change: Change) -> str:
    up = change.project.typed_command("up", "--detach")
    if override.is_read_by_compose(change.project, change.file):
        return f"to apply it:\n  {up}"
    return (
        "Compose does not read that file by itself. Put this variable into your .env, or your own service returns with old data "
        f"at a later `docker compose up`. To apply it now:\n  {override.variable_with(change.project, change.file)} {up}"
    )
