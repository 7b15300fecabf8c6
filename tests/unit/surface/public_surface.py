"""Everything that users may rely on, one fact per line.

`python -m tests.unit.surface.public_surface > tests/unit/surface/released/VERSION.txt` records it for a release.
"""

import importlib
import inspect
import io
import json
import pkgutil
import re
import runpy
import typing
from collections.abc import Callable, Iterator
from contextlib import redirect_stdout
from dataclasses import fields
from typing import Any

import topologies
from tests.unit.observations import formed, inventory_of, observed, silent
from tests.unit.tuning.test_tuning_report import PAGES, USERS, judged, key, shard
from topologies import recipes, testing
from topologies.backup.agent.metrics import metrics as backup_metrics
from topologies.backup.agent.tasks import AgentState
from topologies.commands import _status, advise
from topologies.commands._command import as_command, exit_code
from topologies.commands.drift import Row as Drift
from topologies.commands.main import COMMANDS, app, load
from topologies.docker.network.direct_addresses import with_direct_addresses
from topologies.docker.swarm.host_check import HostFacts, HostProblem
from topologies.drills.definition import catalogue
from topologies.drills.workloads.registry import GROUPS, WORKLOADS
from topologies.errors import ExitCode
from topologies.health.diagnosing.diagnosis import diagnose_servers
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.migration.cut_over import Switch
from topologies.migration.source_flows import Status
from topologies.monitoring.alerts import ALERTS
from topologies.paths import PACKAGE, PROJECT_FOLDER
from topologies.plan import outputs
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.spec.field_paths import all_fields, choices
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Inventory
from topologies.util.byte_sizes import MIB

TOPOLOGIES = ("standalone", "replication", "sentinel", "cluster")
DOCUMENTED_NAMES = {"topologies": topologies.__all__, "topologies.testing": testing.__all__}
"""What the manual and the examples import, apart from the recipes."""
NEEDS_OTHER_LIBRARY = {"limits_library"}
PRINTED_CLASSES = {
    "drift .drift[]": Drift,
    "hosts check .hosts[]": HostFacts,
    "hosts check .problems[]": HostProblem,
    "migrate run ": Status,
    "migrate cut-over ": Switch,
}
KEYED_BY_DATA = {"address_remap", "lost", "parameters", "per_topology", "spec", "unavailable", "users"}
"""JSON objects whose keys are data, or are covered as fields of the spec."""


def public_surface() -> set[str]:
    parts = (_commands, _make_targets, _spec_fields, _names, _metrics, _python_names, _printed_keys, _stack_outputs)
    return {fact for part in parts for fact in part()}


def _commands() -> Iterator[str]:
    for name in COMMANDS:
        yield from _usage(f"redis-topologies {name}", load(name))
    for script in (PROJECT_FOLDER / "scripts").glob("*.py"):
        names = runpy.run_path(str(script))
        yield from _usage(f"scripts/{script.name}", as_command(names.get("app") or names["main"]))
    yield from (f"exit code {code.name} {code.value}" for code in ExitCode)


def _usage(words: str, command: Any) -> Iterator[str]:
    yield words
    arguments = [parameter for parameter in command.params if parameter.param_type_name == "argument"]
    for position, argument in enumerate(arguments, start=1):
        yield f"{words} [argument {position}]"
        yield from (f"{words} [argument {position}] {choice}" for choice in _choices(argument))
    for option in (parameter for parameter in command.params if parameter not in arguments):
        for flag in (*option.opts, *option.secondary_opts):
            yield f"{words} {flag}{'' if option.is_flag else ' VALUE'}"
            yield from (f"{words} {flag} {choice}" for choice in _choices(option))
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from _usage(f"{words} {name}", subcommand)


def _choices(parameter: Any) -> tuple[str, ...]:
    annotation = parameter.type_descriptor.annotation
    return typing.get_args(annotation) if typing.get_origin(annotation) is typing.Literal else ()


def _make_targets() -> Iterator[str]:
    makefile = (PROJECT_FOLDER / "Makefile").read_text()
    yield from (f"make {target}" for target in re.findall(r"^([a-z-]+):", makefile, re.MULTILINE))


def _spec_fields() -> Iterator[str]:
    for path, info in all_fields().items():
        yield f"spec {path}"
        yield from (f"spec {path}: {word}" for word in choices(info))


def _names() -> Iterator[str]:
    yield from (f"drill {name} on {topology}" for name, drill in catalogue().items() for topology in drill.topologies)
    yield from (f"workload {name}" for name in (*WORKLOADS, *GROUPS))
    yield from (f"alert {alert.name}" for alert in ALERTS)
    yield from (f"problem {kind}" for kind in ProblemKind)
    for file in (PACKAGE / "verify").glob("test_*.py"):
        yield from (f"check {name.replace('_', ' ')}" for name in re.findall(r"^def test_(\w+)", file.read_text(), re.MULTILINE))


def _metrics() -> Iterator[str]:
    """Metrics that the agents write, and recording rules. Most need running servers, so they are read from the source."""
    for file in (*(PACKAGE / "monitoring").rglob("*.py"), *(PACKAGE / "backup").rglob("*.py")):
        yield from (
            f"metric {name}" for name in re.findall(r"""(?:f["']|"record": ")(redis_\w+)(?:\{\{|[ "])""", file.read_text())
        )
    lines = backup_metrics({"last_success": {"at": 1}, "last_rehearsal": {"at": 1}}, AgentState.of_data({}), 0)
    yield from (f"metric {line.split()[0]}" for line in lines)


def _python_names() -> Iterator[str]:
    for module_name, names in DOCUMENTED_NAMES.items():
        for name in names:
            yield from _definition(f"{module_name}.{name}", getattr(importlib.import_module(module_name), name))
    for found in pkgutil.iter_modules(recipes.__path__):
        yield f"python topologies.recipes.{found.name}"
        if found.name not in NEEDS_OTHER_LIBRARY:
            module = importlib.import_module(f"topologies.recipes.{found.name}")
            for name, value in vars(module).items():
                if not name.startswith("_") and getattr(value, "__module__", None) == module.__name__:
                    yield from _definition(f"{module.__name__}.{name}", value)
    providers = vars(importlib.import_module("topologies.providers"))  # Pulumi's state refers to these classes
    yield from (f"python topologies.providers.{name}" for name, value in providers.items() if _is_provider(value))


def _is_provider(value: object) -> bool:
    return inspect.isclass(value) and value.__module__ == "topologies.providers" and hasattr(value, "create")


def _definition(path: str, value: Any) -> Iterator[str]:
    yield f"python {path}"
    if inspect.isfunction(value):
        yield from _calls(path, value)
    elif inspect.isclass(value):
        own_classes = [base for base in reversed(value.__mro__) if base.__module__.startswith("topologies")]
        members = {name: member for base in own_classes for name, member in (inspect.get_annotations(base) | vars(base)).items()}
        for name, member in members.items():
            if name == "__init__":
                yield from _calls(path, member)
            elif not name.startswith("_"):
                yield from _definition(f"{path}.{name}", member if inspect.isfunction(member) else None)


def _calls(path: str, function: Callable[..., Any]) -> Iterator[str]:
    """The ways to call a function. A new required argument changes all of them, a new optional one none."""
    parameters = [parameter for name, parameter in inspect.signature(function).parameters.items() if name != "self"]
    positional = [parameter for parameter in parameters if parameter.kind <= parameter.POSITIONAL_OR_KEYWORD]
    keywords = [parameter for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY]
    required_keywords = [f"{keyword.name}=" for keyword in keywords if keyword.default is keyword.empty]
    for count in range(sum(parameter.default is parameter.empty for parameter in positional), len(positional) + 1):
        yield f"python {path}({', '.join([*(parameter.name for parameter in positional[:count]), *required_keywords])})"
    for parameter in parameters:
        if parameter.kind is parameter.KEYWORD_ONLY:
            yield f"python {path}(..., {parameter.name}=)"
        elif typing.get_origin(parameter.annotation) is typing.Unpack:
            yield from (f"python {path}(..., {name}=)" for name in typing.get_args(parameter.annotation)[0].__annotations__)


def _printed_keys() -> Iterator[str]:
    """Keys of `--json`, as far as they can be had without a running stack; tests/live/stack/test_json_keys.py has the others."""
    for topology in TOPOLOGIES:
        yield from json_keys("json plan ", _printed("plan", str(PROJECT_FOLDER / "configs" / f"{topology}.yaml")))
    yield from json_keys("json plan ", _printed("plan", str(PROJECT_FOLDER / "configs" / "cluster.yaml"), "--set", "shards=0"))
    yield from json_keys("json drill list ", _printed("drill", "list"))
    yield from json_keys("json drill workloads ", _printed("drill", "workloads"))
    inventory = inventory_of("cluster")
    observation = observed(inventory, formed(inventory) | {"node-1-2": silent("node-1-2")})
    yield from json_keys("json status ", _status.data(observation, inventory, diagnose_servers(observation, inventory), ()))
    yield from json_keys("json advise ", advise.data(judged(shard(*USERS, *PAGES, key("cart:all", "hash", 50 * MIB)))))
    for path, printed in PRINTED_CLASSES.items():
        yield from (f"json {path}.{field.name}" for field in fields(printed))


def _stack_outputs() -> Iterator[str]:
    for topology in TOPOLOGIES:
        plan = make_plan(Spec.model_validate({"topology": topology, "tls": "preferred"}), "shop", addressing(7), "0123456789ab")
        yield from json_keys("output inventory ", outputs.inventory(plan, "sha256:1", "8.0.2"))
        connection = outputs.connection(plan, {"app": "secret"})
        yield from json_keys(f"output connection of {topology} ", connection)
        printed = with_direct_addresses(connection, Inventory.model_validate(outputs.inventory(plan, "", "")))
        yield from json_keys(f"json connection of {topology} ", printed)  # as on a Linux Docker host


def _printed(*arguments: str) -> Any:
    with redirect_stdout(io.StringIO()) as output:
        exit_code(app, [*arguments, "--json"])
    return json.loads(output.getvalue())


def json_keys(path: str, data: Any) -> Iterator[str]:
    """The path of every key in JSON data, and the type of every value but null. An empty list or map lacks its items' facts."""
    if data is not None:
        yield f"{path} is {_json_type(data)}"
    if isinstance(data, dict):
        for field, value in data.items():
            name = "*" if path.endswith(".figures") or re.fullmatch(r"(node-)?[\d-]+", field) else field
            yield f"{path}.{name}"
            if name in KEYED_BY_DATA and isinstance(value, dict):
                yield from _data_map(f"{path}.{name}", value)
            else:
                yield from json_keys(f"{path}.{name}", value)
    elif isinstance(data, list | tuple):
        for item in data:
            yield from json_keys(f"{path}[]", item)


def _data_map(path: str, data: dict[str, Any]) -> Iterator[str]:
    yield f"{path} is object"
    yield from (f"{path}.* is {_json_type(value)}" for value in data.values() if value is not None)
    if path.endswith(".address_remap"):  # programs look each node up in it
        yield from (f"{path} maps {key} to host:port" for key, value in data.items() if re.fullmatch(r"[\w.-]+:\d+", value))


def _json_type(value: Any) -> str:
    types = {bool: "boolean", int | float: "number", dict: "object", list | tuple: "array"}
    return next((name for kind, name in types.items() if isinstance(value, kind)), "string")


if __name__ == "__main__":
    print("\n".join(sorted(public_surface())))
