"""Commands in messages as the users of the installed package have them: without make, scripts/ and configs/."""

import json
import os
import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager

from topologies.errors import ToolkitError
from topologies.paths import CLIENT_DOCKERFILE
from topologies.plan.nodes import CLIENT_IMAGE, LABEL_PREFIX
from topologies.stack import other_project

PROGRAM = "redis-topologies"


def with_package_commands(text: str, in_program: bool) -> str:
    """A message for a user of the package. `in_program`: the stack is declared in a Pulumi program, by arguments."""
    if in_program:
        text = re.sub(r"make up STACK=\S*[^\s`;,.)]", f"{PROGRAM} up", text)
        text = re.sub(r"pulumi config set ([\w.]+) ('[^']*'|\S+) --stack [\w-]+", _as_argument, text)
        kept = rf"docker volume rm $(docker volume ls --quiet --filter label={LABEL_PREFIX}.stack=\1)"
        text = re.sub(r"make down STACK=([\w-]+) DATA=delete", kept, text)
    text = re.sub(r"(?:python )?scripts/(\w+)\.py", lambda found: f"{PROGRAM} {found[1].replace('_', '-')}", text)
    text = text.replace("make images ENGINE=client", f"docker build --tag {CLIENT_IMAGE} - < {CLIENT_DOCKERFILE}")
    text = text.replace("start it with `make setup`", "start it")
    text = re.sub(r"make (\w+) STACK=", rf"{PROGRAM} \1 --stack ", text)
    return text.replace(" NODE=", " --node ").replace(" DATA=", " --data ")


def with_project_options(text: str) -> str:
    """A message whose commands lead to the same Pulumi program as the running one, when options have named that."""
    named = {"--project": os.environ.get(other_project.PROJECT), "--pulumi-stack": os.environ.get(other_project.PULUMI_STACK)}
    options = "".join(f" {option} {shlex.quote(value)}" for option, value in named.items() if value)
    if not options:
        return text
    text = re.sub(r"make up STACK=\S*[^\s`;,.)]", "scripts/up.py", text)
    on_one_stack = rf"(?:{PROGRAM} [\w-]+|scripts/\w+\.py)(?: \w+)? --stack [\w-]+"
    command = rf"(?:{PROGRAM} up|scripts/up\.py|{on_one_stack})(?![\w-]| --project)"
    return re.sub(command, lambda found: found[0] + options, text)


def _as_argument(found: re.Match[str]) -> str:
    """A field of a spec as an argument of the component: change={"accept_loss": True}."""
    name, *inner = found[1].split(".")
    (value,) = shlex.split(found[2])
    try:
        written = repr(json.loads(value))
    except ValueError:
        written = json.dumps(value)
    for key in reversed(inner):
        written = f"{{{json.dumps(key)}: {written}}}"
    return f"{name}={written}"


@contextmanager
def errors_with_package_commands() -> Iterator[None]:
    """Errors on the way out of a Pulumi program get the commands that its user has."""
    try:
        yield
    except ToolkitError as error:
        error.args = (with_package_commands(str(error), in_program=True),)
        raise
