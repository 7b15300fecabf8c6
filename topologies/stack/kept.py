"""What a stack keeps beside its data while it is down: where that data is, its settings, its passwords and its authority.

`pulumi destroy` empties the state, so this record goes to the stack's tags before. Secrets are copied as the state has them,
encrypted by the stack's secrets provider. The record stays until the data is deleted, or the next destroy replaces it.
"""

import base64
import hashlib
import json
import tempfile
import threading
import zlib
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

import yaml
from pydantic import BaseModel

from topologies.errors import InvalidInput
from topologies.remedies import Advice, Remedy, advised
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.stack_tags import read_texts, tag_name, write_text
from topologies.stack.stack_config import PROJECT, secrets_provider_settings

CERTIFICATES_TYPE = "pulumi-python:dynamic/redis:Certificates"
CONVERGENCE_TYPE = "pulumi-python:dynamic/redis:Convergence"
SECRET_OUTPUTS = {CREDENTIALS_TYPE: ("passwords", "valid"), CERTIFICATES_TYPE: ("authority", "authorities")}
KEY_LENGTH = 12

_writing = threading.Lock()
"""Pulumi writes all tags of a stack at once, and destroys the components of a program side by side."""


class Kept(BaseModel, frozen=True):
    """The record of one stack. `engines` are addresses, or LOCAL_HOST; `settings` are those of `deployed_settings.py`.

    `secrets` are encrypted outputs of `Credentials` and `Certificates`, by name.
    """

    stack: str
    owner: str
    engines: tuple[str, ...]
    settings: str | None = None
    generation: str | None = None
    logins: dict[str, Any] = {}
    secrets: dict[str, str] = {}
    secrets_provider: dict[str, str] = {}


def records_in_state(exported: Mapping[str, Any]) -> Iterator[tuple[Kept, bool]]:
    """The record of each stack in a state that was exported without its secrets, and whether its data outlives a destroy.

    The convergence is created last and deleted first, so a stack that has one is complete.
    """
    deployment = exported.get("deployment") or {}
    resources = deployment.get("resources") or ()
    for convergence in (resource for resource in resources if resource["type"] == CONVERGENCE_TYPE):
        inventory = convergence["outputs"]["inventory"]
        own = {resource["type"]: resource for resource in resources if resource.get("parent") == convergence["parent"]}
        outputs = {name: own[kind]["outputs"].get(name) for kind in SECRET_OUTPUTS.keys() & own for name in SECRET_OUTPUTS[kind]}
        record = Kept(
            stack=inventory["stack"],
            owner=inventory["owner"],
            engines=tuple(host["docker"] for host in (inventory["spec"].get("hosts") or {}).values()) or (LOCAL_HOST,),
            settings=own[CREDENTIALS_TYPE]["inputs"].get("settings"),
            generation=own[CREDENTIALS_TYPE]["inputs"].get("generation"),
            logins=own[CREDENTIALS_TYPE]["outputs"].get("logins") or {},
            secrets={name: value["ciphertext"] for name, value in sorted(outputs.items()) if value},
            secrets_provider=secrets_provider_settings(exported),
        )
        yield record, inventory["spec"]["data"]["on_destroy"] == "keep"


def types_in_state(home: PulumiStack, stack: str) -> frozenset[str]:
    """The types of the resources that a stack has in the state."""
    resources = (home.export().get("deployment") or {}).get("resources") or ()
    parents = {resource["parent"] for resource in resources if stack_of(resource) == stack}
    return frozenset(resource["type"] for resource in resources if resource.get("parent") in parents)


def stack_of(resource: Mapping[str, Any]) -> str | None:
    """The stack that a resource names; only its first and its last resource do."""
    if resource["type"] == CONVERGENCE_TYPE:
        return str(resource["outputs"]["inventory"]["stack"])
    return resource["inputs"].get("stack") if resource["type"] == CREDENTIALS_TYPE else None


def keep(home: PulumiStack, only: str | None = None) -> None:
    """Write the records of the stacks that are about to be destroyed, or `only` of one."""
    for record, keeps_data in records_in_state(home.export()):
        if only in (None, record.stack):
            _write(home, record.stack, _packed(record) if keeps_data else "")


def forget(home: PulumiStack, stack: str) -> None:
    """Remove the record of a stack whose data is gone."""
    with suppress(NoStack):  # its tags went with it
        _write(home, stack, "")


def read_record(home: PulumiStack, stack: str) -> Kept | None:
    """The record of a stack, if it has one. Raises InvalidInput if it is damaged."""
    text = read_texts(home).get(_key(stack))
    return _unpacked(_key(stack), text) if text else None


def read_records(home: PulumiStack) -> list[Kept]:
    """The records of all stacks of a program. Raises InvalidInput for a damaged one."""
    return [_unpacked(key, text) for key, text in read_texts(home).items()]


def decrypt(home: PulumiStack, record: Kept) -> dict[str, Any]:
    """The kept outputs of `Credentials` and `Certificates`. Pulumi decrypts them as if they were secret settings."""
    config = {f"{PROJECT}:{name}": {"secure": ciphertext} for name, ciphertext in record.secrets.items()}
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        yaml.safe_dump({**record.secrets_provider, "config": config}, file)
        file.flush()
        shown = json.loads(home.run("config", "--json", "--show-secrets", "--config-file", file.name))
    return {"logins": record.logins, **{name: json.loads(shown[f"{PROJECT}:{name}"]["value"]) for name in record.secrets}}


def removal(stack: str, pulumi_stack: str | None, when: str = "to go on with new passwords") -> Advice:
    """The Pulumi command that deletes a record."""
    return Remedy.PULUMI(pulumi_stack, "stack", "tag", "rm", tag_name(_key(stack)), when=when)


def _key(stack: str) -> str:
    """Hash the stack's name, which may be too long for a tag name."""
    return hashlib.sha256(stack.encode()).hexdigest()[:KEY_LENGTH]


def _write(home: PulumiStack, stack: str, text: str) -> None:
    with _writing:
        write_text(home, _key(stack), text)


def _packed(record: Kept) -> str:
    return base64.b64encode(zlib.compress(record.model_dump_json().encode())).decode()


def _unpacked(key: str, text: str) -> Kept:
    try:
        return Kept.model_validate_json(zlib.decompress(base64.b64decode(text)))
    except ValueError, zlib.error:
        raise InvalidInput(
            advised(
                f"the tag {tag_name(key)} of this Pulumi stack is damaged; it had the passwords of kept data",
                Remedy.PULUMI(None, "stack", "tag", "rm", tag_name(key), when="to go on with new passwords"),
            )
        ) from None
