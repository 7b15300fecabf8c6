"""Opens redis-cli or valkey-cli on a node of a running stack, logged in. With arguments, it runs one command.

With --backup or --at, it reads a temporary, read-only server that holds the keys of all shards, and is removed afterwards.
"""

import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from itertools import islice
from typing import Annotated, Any, NoReturn

import typer
from typer.core import TyperCommand

from topologies.commands._client_arguments import KEY_LISTINGS, ClientArguments, uses_input
from topologies.commands._command import HELP_OPTIONS, StackOption, new_app
from topologies.commands._noting import note_client
from topologies.errors import CheckFailed, ToolkitError, Unreachable, UsageError
from topologies.remedies import Remedy
lazy from topologies.backup.reading_server import READER, ReadingServer, reading_server
lazy from topologies.backup.repository.catalogue import LATEST
lazy from topologies.commands._working import working
lazy from topologies.commands.backup import backups_of
lazy from topologies.docker.engine.docker_cli import docker_command
lazy from topologies.health.diagnosing.preconditions import require_no_crowded_node
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.plan.config_files import trusted_certificates
lazy from topologies.servers.application_client import primary_name
lazy from topologies.servers.node_connections import Fleet, Link, endpoint, inside_endpoint
lazy from topologies.servers.quick_look import only_primary, working_first_node
lazy from topologies.servers.replies import text
lazy from topologies.spec.host_names import LOCAL_HOST
lazy from topologies.stack.inventory import Access, NodeEntry
lazy from topologies.stack.stack import Stack

PASSWORD_VARIABLES = ("REDISCLI_AUTH", "VALKEYCLI_AUTH")
"""The clients read the password from these variables, so it is not in their arguments."""
CLIENTS = ("redis-cli", "valkey-cli")
ADMIN = "admin"
END_WITH_INPUT = "exec 3<&0; { read -r _ <&3; kill $$; } >/dev/null 2>&1 &"
"""When `docker exec` is killed, Docker only closes the client's input. MONITOR or BLPOP would go on in the container."""


def redirects_to_loopback(access: Access) -> bool:
    """Whether a cluster redirects to an address that, for a client in a container, is that container itself."""
    return access.inventory.announced_name in ("localhost", "127.0.0.1")


def client_options(access: Access, node: NodeEntry, user: str, address: tuple[str, int] | None, ca_file: str) -> list[str]:
    """Options of the client: address (None on the node itself), user, encryption, and redirection in a cluster."""
    host, port = address or ("127.0.0.1", inside_endpoint(node)[1])
    encrypted = ["--tls", "--cacert", ca_file] if node.tls_port else []
    can_follow = address is not None or not redirects_to_loopback(access)
    follow = ["-c"] if access.inventory.topology == "cluster" and can_follow else []
    return ["-h", host, "-p", str(port), *encrypted, "--user", user, "--no-auth-warning", *follow]


def readable_ca(access: Access) -> str:
    """Write the CA certificates to a pipe, and return a path from which the client can read them once."""
    reading, writing = os.pipe()
    os.write(writing, access.inventory.ca.encode())
    os.close(writing)
    os.set_inheritable(reading, True)
    return f"/dev/fd/{reading}"


def exec_command(access: Access, node: NodeEntry, user: str, arguments: list[str], terminal: bool) -> list[str]:
    """The docker command that runs the client in the node's container."""
    ca_file = trusted_certificates(node.kind) if node.tls_port else ""  # its module loads the whole spec
    options = client_options(access, node, user, None, ca_file)
    return _in_container(access.inventory.engine_address(node.docker_host), node.container, options, arguments, terminal)


def _in_container(engine: str, container: str, options: list[str], arguments: list[str], terminal: bool) -> list[str]:
    """The docker command that runs the client in a container. Docker takes the password from our environment."""
    password = [argument for name in PASSWORD_VARIABLES for argument in ("--env", name)]
    no_history = ["--env", "REDISCLI_HISTFILE=/dev/null", "--env", "VALKEYCLI_HISTFILE=/dev/null"]
    find = f'exec "$(command -v {CLIENTS[0]} || command -v {CLIENTS[1]})" "$@"'
    if not uses_input(arguments, terminal):
        find = f"{END_WITH_INPUT} {find}"
    mode = ["-it"] if terminal else ["-i"]
    client = ["sh", "-c", find, "client", *options, *arguments]
    return [*docker_command(engine), "exec", *mode, *password, *no_history, container, *client]


def default_node(access: Access) -> str:
    """The primary; when there is none, or in a cluster, any node that answers."""
    is_cluster = access.inventory.topology == "cluster"
    if name := working_first_node(access) if is_cluster else only_primary(access):
        return name
    if not is_cluster:
        try:
            return primary_name(access)
        except CheckFailed:
            require_no_crowded_node(observe_stack(access).nodes, access.inventory.stack)
            print("note: there is not exactly one primary, so this is any node that answers", file=sys.stderr)
    with Fleet(access, access.inventory.data_nodes) as fleet:
        answers = fleet.each(lambda link: link.ask("PING"))
    answering = [name for name, answer in answers.items() if not isinstance(answer, ToolkitError)]
    return answering[0] if answering else access.inventory.data_nodes[0].name


def node_of_keys(access: Access, command: list[str]) -> str | None:
    """The primary that serves the first key of a command in a cluster. None if there is no key, or no such primary."""

    def serves(link: Link) -> bool:
        (keys,) = link.try_all([("COMMAND", "GETKEYS", *command)])
        return isinstance(keys, list) and bool(keys) and isinstance(link.try_all([("EXISTS", text(keys[0]))])[0], int)

    with Fleet(access, access.inventory.data_nodes) as fleet:
        return next((name for name, answer in fleet.each(serves).items() if answer is True), None)


def require_running(container: str, engine: str) -> None:
    """Raise Unreachable unless the container runs on the engine at this address."""
    command = [*docker_command(engine), "inspect", "--format", "{{.State.Running}}", container]
    try:
        answer = subprocess.run(command, capture_output=True, text=True, timeout=20, check=False)
    except FileNotFoundError:
        missing = "docker is not on PATH; install it, or use --host with a client of your own"
        raise Unreachable(missing, Remedy.DOCTOR(when="to see what else is missing")) from None
    except subprocess.TimeoutExpired:
        raise Unreachable("the Docker engine did not answer within 20 s", Remedy.DOCKER(engine, "info")) from None
    if answer.returncode != 0:
        raise Unreachable(f"container {container} cannot be inspected: {' '.join(answer.stderr.split())}")
    if answer.stdout.strip() != "true":
        raise Unreachable(
            f"container {container} is not running", Remedy.DOCKER_LOGS(engine, container), Remedy.UP(when="to start it")
        )


def main(
    stack: StackOption,
    arguments: Annotated[
        list[str] | None, typer.Argument(metavar="COMMAND", help="A command; without one the client is interactive.")
    ] = None,
    node: Annotated[str | None, typer.Option(metavar="NAME", help="The node; default: the primary.", show_default=False)] = None,
    user: Annotated[str, typer.Option(help="The user to log in as.")] = ADMIN,
    host: Annotated[
        bool, typer.Option("--host", help="Use this machine's client and the published port instead of the node's own client.")
    ] = False,
    backup: Annotated[
        str | None, typer.Option("--backup", metavar="ID|latest", help="Read this backup instead of the stack.")
    ] = None,
    at: Annotated[
        str | None, typer.Option("--at", metavar="TIME", help="Read the end of this second from the archive instead.")
    ] = None,
    owner: Annotated[
        str | None,
        typer.Option("--owner", metavar="ID", help="With --at: whose archive to read; `archive ranges` shows the ids."),
    ] = None,
) -> int:
    """Open redis-cli or valkey-cli, logged in; with arguments, run one command."""
    command = list(arguments or [])
    if backup is None and at is None and owner is None:
        _open_node(stack, command, node, user, host)
    if node is not None or user != ADMIN:
        raise UsageError("--backup and --at read a temporary server with one user; leave --node and --user out")
    if ClientArguments.of(command).snapshot_targets:
        export = Remedy.EXPORT_BACKUP(stack, f"{stack}-rdb", "--backup", backup or LATEST, when="for the files of a backup")
        raise UsageError("the temporary server sends no snapshot", export)
    own_client = _own_client() if host else None
    backups = backups_of(stack)
    with ExitStack() as held:
        with working() as report:
            server = held.enter_context(reading_server(backups, report, backup=backup, at=at, owner=owner))
        return _run_client(server, command, own_client)


def _open_node(stack: Stack, command: list[str], node: str | None, user: str, host: bool) -> NoReturn:
    access = stack.access()
    given = ClientArguments.of(command)
    reads_one_shard = node is None and len(access.inventory.shards) > 1
    require_whole_snapshot(access.inventory.stack, given, is_own_client=host, reads_one_shard=reads_one_shard)
    if redirects_to_loopback(access) and not host:
        if command:
            node = node or node_of_keys(access, command)
        else:
            print("note: keys of other shards are answered with MOVED; with --host, the client follows that", file=sys.stderr)
    entry = access.inventory.node(node or default_node(access))
    if reads_one_shard and not KEY_LISTINGS.isdisjoint(given.options):
        print(f"note: these are only the keys of {entry.name}; --node reads another shard", file=sys.stderr)
    environment = _with_password(access.credentials.password(user))
    note_client(stack, given.command)
    if host:
        _replace_process(
            [_own_client(), *client_options(access, entry, user, endpoint(entry), readable_ca(access)), *command], environment
        )
    require_running(entry.container, access.inventory.engine_address(entry.docker_host))
    terminal = _is_terminal()
    if not uses_input(command, terminal):
        _replace_input()
    _replace_process(exec_command(access, entry, user, command, terminal), environment)


def require_whole_snapshot(stack: str, given: ClientArguments, *, is_own_client: bool, reads_one_shard: bool) -> None:
    """Raises UsageError if the client would leave a snapshot on the node, or pass one shard off as the whole cluster."""
    if reads_one_shard and "--rdb" in given.options:
        reason = "--rdb reads only one shard of a cluster, which you can choose with --node"
    elif not is_own_client and any(target != "-" for target in given.snapshot_targets):
        reason = "the client runs in the node's container, and would leave its file there"
    else:
        return
    raise UsageError(
        reason,
        Remedy.CREATE_BACKUP(stack, when="to get all data"),
        Remedy.EXPORT_BACKUP(stack, f"{stack}-rdb", when="after that"),
    )


def _run_client(server: ReadingServer, command: list[str], own_client: str | None) -> int:
    """Run the client on a temporary server, and return its exit code. This process stays, to remove the server."""
    login = ["--user", READER, "--no-auth-warning"]
    environment = _with_password(server.password)
    if own_client:
        line = [own_client, "-h", server.host, "-p", str(server.port), *login, *command]
    else:
        terminal = _is_terminal()
        if not uses_input(command, terminal):
            _replace_input()
        line = _in_container(LOCAL_HOST, server.container, login, command, terminal)
    code = subprocess.run(line, env=environment, check=False).returncode
    return code if code >= 0 else 128 - code  # as a shell reports a signal


def _own_client() -> str:
    for name in CLIENTS:
        if found := shutil.which(name):
            return found
    raise Unreachable(f"neither {' nor '.join(CLIENTS)} is on PATH; install redis-tools, or leave out --host")


def _with_password(password: str) -> dict[str, str]:
    return {**os.environ, **dict.fromkeys(PASSWORD_VARIABLES, password)}


def _is_terminal() -> bool:
    return sys.stdin.isatty() and sys.stdout.isatty()


def _replace_input() -> None:
    """Read from an empty pipe that ends with this process. Docker would consume our input, which may be the caller's script."""
    reading, writing = os.pipe()
    os.dup2(reading, sys.stdin.fileno())
    os.set_inheritable(writing, True)


def _replace_process(command: list[str], environment: dict[str, str]) -> NoReturn:
    """Run the command in place of this process, so that it gets Ctrl-C and its exit code is ours."""
    sys.stdout.flush()
    os.execvpe(command[0], command, environment)  # noqa: S606 - a fixed program, no shell


class ServerCommand(TyperCommand):
    """Leaves every word to the server, from its command on, that is not exactly one of our options."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        options = {name: option for option in self.params for name in option.opts if name.startswith("--")}
        own: list[str] = []
        passed: list[str] = []
        words = iter(args)
        for word in words:
            name, equals, _ = word.partition("=")
            if word == "--":
                passed += words
            elif name in options:
                takes_value = not (equals or getattr(options[name], "is_flag", False))
                own += [word, *islice(words, int(takes_value))]
            elif word in ctx.help_option_names and not passed:
                own.append(word)
            else:
                passed.append(word)
        return super().parse_args(ctx, [*own, "--", *passed] if passed else own)


app = new_app()
app.command(cls=ServerCommand, context_settings={**HELP_OPTIONS, "ignore_unknown_options": True})(main)
