"""Writes docs/python.md from the signatures and docstrings of the public names: make generate"""

import ast
import inspect
from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from operator import attrgetter
from pathlib import Path
from string import Template
from typing import Any

import topologies
from topologies import testing
from topologies.drills.script.fault_methods import FaultMethods
from topologies.paths import PROJECT_FOLDER

PAGE = PROJECT_FOLDER / "docs" / "python.md"
TEMPLATE = Path(__file__).with_name("python.md.in")
PUBLIC = {name: getattr(module, name) for module in (topologies, testing) for name in module.__all__}
COMPONENTS = ("Standalone", "Replication", "Sentinel", "Cluster")
INTERNAL_MEMBERS = ("access",)
SHARED_METHODS = [name for name in vars(FaultMethods) if not name.startswith("_")]


def definition(value: Any) -> Any:
    """The syntax tree of a class or function, with values in place of the internal constants that are defaults."""
    tree, module = ast.parse(inspect.getsource(value)).body[0], inspect.getmodule(value)

    def resolved(default: ast.expr) -> ast.expr:
        is_named = isinstance(default, ast.Name | ast.Attribute)
        return ast.Constant(attrgetter(ast.unparse(default))(module)) if is_named else default

    for arguments in (node for node in ast.walk(tree) if isinstance(node, ast.arguments)):
        arguments.defaults = [resolved(default) for default in arguments.defaults]
        arguments.kw_defaults = [default and resolved(default) for default in arguments.kw_defaults]
    return tree


def signature(function: ast.FunctionDef) -> str:
    returns = ast.unparse(function.returns).replace("'", "") if function.returns else "None"
    decorators = {ast.unparse(decorator) for decorator in function.decorator_list}
    if "property" in decorators:
        return f"{function.name}: {returns}"
    if "contextmanager" in decorators:
        returns = returns.replace("Iterator", "ContextManager")
    return f"{function.name}({ast.unparse(function.args).removeprefix('self').removeprefix(', ')}) -> {returns}"


def item(code: str, doc: str | None) -> str:
    return f"- `{code}`: {' '.join(doc.split())}" if doc else f"- `{code}`"


def members(body: Sequence[ast.stmt]) -> Iterator[str]:
    """A list item for each public method and annotated attribute. An attribute's docstring is the string after it."""
    for node, following in zip_longest(body, body[1:]):
        if isinstance(node, ast.FunctionDef) and node.name == "__init__":
            yield from members(node.body)
        elif isinstance(node, ast.FunctionDef) and (node.name == "__call__" or not node.name.startswith("_")):
            yield item(signature(node), ast.get_docstring(node))
        elif isinstance(node, ast.AnnAssign):
            name = ast.unparse(node.target).removeprefix("self.")
            if not name.startswith("_") and name not in INTERNAL_MEMBERS:
                doc = ast.get_docstring(ast.Module([following], [])) if following else None
                yield item(f"{name}: {ast.unparse(node.annotation)}", doc)


def section(name: str) -> str:
    node = definition(PUBLIC[name])
    if isinstance(node, ast.FunctionDef):
        return f"### {name}\n\n`{signature(node)}`\n\n{ast.get_docstring(node)}"
    items: Iterable[str] = ()  # a subclass has the interface of its base
    if not node.bases:
        items = members(node.body)
    elif issubclass(PUBLIC[name], FaultMethods):  # the section on faults lists those
        items = members([member for member in node.body if getattr(member, "name", "") not in SHARED_METHODS])
    return "\n".join([f"### {name}\n\n{ast.get_docstring(node)}\n", *items]).strip()


def page() -> str:
    errors = [value for value in PUBLIC.values() if inspect.isclass(value) and issubclass(value, Exception)]
    errors.sort(key=lambda error: len(error.__mro__))
    with_outputs = next(base for base in topologies.Cluster.__mro__ if "connection" in inspect.get_annotations(base))
    shared_methods = [member for member in definition(FaultMethods).body if isinstance(member, ast.FunctionDef)]
    return Template(TEMPLATE.read_text()).substitute(
        stacks="\n\n".join(map(section, ("open_stack", "DeployedStack", "MappedCluster"))),
        faults=f"{inspect.getdoc(FaultMethods)}\n\n" + "\n".join(members(shared_methods)),
        backups="\n\n".join(map(section, ("RestoreReport", "BackupExport", "ExportedFile", "Rehearsal"))),
        external="\n\n".join(map(section, ("open_redis", "ExternalRedis"))),
        results="\n\n".join(map(section, ("ScriptedDrill", "DrillReport"))),
        components="\n".join(item(name, PUBLIC[name].__doc__) for name in COMPONENTS),
        outputs="\n".join(members(definition(with_outputs).body)),
        sandboxes="\n\n".join(map(section, ("sandbox", "Sandbox", "SandboxFactory"))),
        errors="\n".join(item(f"{error.__name__}({error.__mro__[1].__name__})", error.__doc__) for error in errors),
    )


if __name__ == "__main__":
    PAGE.write_text(page())
