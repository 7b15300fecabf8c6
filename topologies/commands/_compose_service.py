"""Finds the server of a Compose service, for `init` and `migrate`. What a running server says wins over the project's files."""

import os
from collections.abc import Sequence
from dataclasses import replace

from topologies.errors import Unreachable, UsageError
lazy from topologies.compose.former_server import FormerServer
lazy from topologies.compose.project import ComposeProject, container_of
lazy from topologies.compose.service import likely_passwords, require_password_variables, server_of_service, variables_of
lazy from topologies.migration.module_obstacles import module_entries
lazy from topologies.migration.served import changed_parameters, needed_app_commands
lazy from topologies.migration.source import Source, SourceAddress, engine_in
lazy from topologies.migration.source_facts import SourceFacts, read_facts
lazy from topologies.migration.source_login import PASSWORD
lazy from topologies.migration.source_server import Login, SourceConnection, SourceLoginRefused, SourceServer
lazy from topologies.servers.server_connection import Refused
lazy from topologies.spec.engine_versions import version_key
lazy from topologies.spec.modules.known import BUNDLED
lazy from topologies.spec.user_names import DEFAULT_USER
lazy from topologies.util.progress import Report

SPEC_FIELDS = ("maxmemory", "maxmemory-policy", "appendonly", "appendfsync", "cluster-enabled")
"""Parameters that are fields of a spec."""
DEFAULT_SAVE_POINTS = ("3600 1 300 100 60 10000", "900 1 300 10 60 10000")
FIRST_WITH_MODULES = (8, 0)
"""From this version on, the official image of Redis has the modules of Redis Stack."""


def service_address(project: ComposeProject, name: str) -> tuple[SourceAddress, str]:
    """The address of a running service, and its password if that can be found. Raises Unreachable."""
    server, passwords = _find_server(project, name)
    address = SourceAddress(server.host, server.port, "", False, "", is_container=True)
    try:
        return address, _log_in(server, passwords).login.password
    except SourceLoginRefused, Refused:  # the caller has other ways to a login
        return address, ""


def _find_server(project: ComposeProject, name: str) -> tuple[SourceServer, list[str]]:
    container = container_of(project, name)
    if container is None:
        raise Unreachable(f"the service {name} does not run; start it with `{project.typed_command('up', '--detach', name)}`")
    server = SourceServer(container.name, server_of_service(project, name).port, is_container=True)
    return server, likely_passwords(project, name, container)


def read_service(project: ComposeProject, name: str, say: Report) -> FormerServer:
    """Read a service from its running server, else from the files alone. Raises InvalidInput for a password that is not set."""
    server = server_of_service(project, name)
    origin = f"the service {name} of {', '.join(os.path.relpath(file) for file in project.files)}"
    try:
        source = _log_in(*_find_server(project, name))
        facts = read_facts(source)
    except (Unreachable, Refused, UsageError) as error:
        require_password_variables(project, name)
        say(f"read {origin} from the files alone, which may differ from what runs: {error!s}")
        if isinstance(error, SourceLoginRefused):
            server.verified_password = ""
        return server
    say(f"read {origin}, and asked its running server, {facts.engine} {facts.version} at {source.primaries[0]}")
    for variable, value in variables_of(project.services[name]).items():
        if value == source.login.password:  # a start script has passed it on
            server.left_out.pop(variable, None)
    return as_running(server, facts, source.login.password)


def _log_in(server: SourceServer, passwords: Sequence[str]) -> Source:
    """Try without a password first, because only that shows that the server needs none. Raises Unreachable."""
    for password in dict.fromkeys(("", *passwords, os.environ.get(PASSWORD, ""))):
        login = Login(password=password)
        try:
            with SourceConnection(server, login) as connection:
                return Source("standalone", *engine_in(connection.info("server")), (server,), login)
        except SourceLoginRefused:
            continue
    raise SourceLoginRefused(f"{server} wants a password that neither the project nor {PASSWORD} has")


def as_running(declared: FormerServer, facts: SourceFacts, password: str) -> FormerServer:
    """What the files declare, corrected by the facts of the server, which has accepted `password`. Pure."""
    other_users = sorted(facts.users.keys() - {DEFAULT_USER})
    server = replace(
        declared,
        engine="valkey" if facts.engine == "valkey" else "redis",
        version=facts.major_minor,
        floating_image="",
        directives=_live_directives(declared, facts),
        unread=list(facts.hidden),
        left_out=dict(declared.left_out),
        fields=dict(declared.fields),
        verified_password=password,
        is_open=not password and not other_users,
        app_commands=needed_app_commands(facts),
    )
    for user in other_users:
        server.left_out[f"user {user}"] = "declare your users in `users`, and their passwords in `passwords`"
    server.directives = [(name, words) for name, words in server.directives if name != "loadmodule"]
    for module in sorted(facts.module_versions):
        if facts.engine != "redis" or module not in BUNDLED:
            server.left_out[f"module {module}"] = "name an image that has it in engine.image"
        elif version_key(facts.version) < FIRST_WITH_MODULES:
            server.version = ""
    if entries := module_entries(facts):
        server.fields["engine"] = {"modules": entries}
    return server


def _live_directives(declared: FormerServer, facts: SourceFacts) -> list[tuple[str, list[str]]]:
    """The declared directives with their live values, and the parameters that were changed in any other way."""
    names = {*SPEC_FIELDS, *changed_parameters(facts), *(name for name, _ in declared.directives)}
    if facts.config.get("save") not in DEFAULT_SAVE_POINTS:
        names.add("save")
    live = {name: facts.config[name] for name in sorted(names & facts.config.keys())}
    unknown = [(name, words) for name, words in declared.directives if name not in live]
    return [*unknown, *((name, [value]) for name, value in live.items())]
