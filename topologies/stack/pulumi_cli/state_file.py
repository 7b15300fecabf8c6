"""Reads a stack's state from a local backend without starting Pulumi. It never writes there.

Only the usual case is read: an uncompressed checkpoint of version 3 whose secrets are under a passphrase. For everything else,
errors included, the functions return None, and the caller asks Pulumi.
"""

import json
import logging
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

lazy from topologies.stack.pulumi_cli.state_key import decrypter

log = logging.getLogger(__name__)

VERSION = 3
SIGNATURE, SECRET = "4dabf18193072939515e22adb298388d", "1b47061264138c4ac30d75fd1eb44270"
"""The key by which Pulumi marks a special value, and its value in a secret."""
STACK_TYPE = "pulumi:pulumi:Stack"

State = dict[str, Any]


def read_state(backend: Path, project: str, stack: str) -> State | None:
    """What `pulumi stack export` prints."""
    file = backend / ".pulumi" / "stacks" / project / f"{stack}.json"
    try:
        if any(other.suffix not in (".bak", ".attrs") for other in file.parent.glob(f"{file.name}.*")):  # a compressed one
            return None
        stored = json.loads(file.read_bytes())
        return {"version": VERSION, "deployment": stored["checkpoint"].get("latest")} if stored["version"] == VERSION else None
    except (OSError, ValueError, LookupError, TypeError) as error:
        log.debug("Pulumi has to read %s: %r", file, error)
        return None


def decrypted(state: State, environment: Mapping[str, str], folder: Path) -> State | None:
    """What `pulumi stack export --show-secrets` prints, when it runs in `folder` with `environment`."""
    if not (state["deployment"] or {}).get("resources"):  # then Pulumi checks the passphrase by the stack's configuration
        return None
    try:
        _, salt, proof = state["deployment"]["secrets_providers"]["state"]["salt"].split(":", 2)
        decrypt = decrypter(_passphrase(environment, folder), salt)
        decrypt(proof)
        found: State = _with_plaintexts(state, decrypt)
    except (OSError, ValueError, LookupError) as error:
        log.debug("Pulumi has to decrypt the state: %s", type(error).__name__)
        return None
    return found


def outputs_in(state: State) -> dict[str, Any]:
    """What `pulumi stack output --json --show-secrets` prints, from a decrypted state."""
    root: State = next((resource for resource in state["deployment"]["resources"] if resource["type"] == STACK_TYPE), {})
    return dict(revealed(root.get("outputs") or {}))


def revealed(value: Any) -> Any:
    """Plain data in place of decrypted secrets, and None in place of other special values."""
    if isinstance(value, dict):
        if SIGNATURE in value:
            return revealed(json.loads(value["plaintext"])) if "plaintext" in value else None
        return {key: revealed(item) for key, item in value.items()}
    return [revealed(item) for item in value] if isinstance(value, list) else value


def _with_plaintexts(value: Any, decrypt: Callable[[str], str]) -> Any:
    if isinstance(value, list):
        return [_with_plaintexts(item, decrypt) for item in value]
    if not isinstance(value, dict):
        return value
    if value.get(SIGNATURE) != SECRET:
        return {key: _with_plaintexts(item, decrypt) for key, item in value.items()}
    text = decrypt(value["ciphertext"])
    if SECRET in text:  # a secret within a secret is marked, but not encrypted again
        text = json.dumps(_with_plaintexts(json.loads(text), str))
    return {SIGNATURE: SECRET, "plaintext": text}


def _passphrase(environment: Mapping[str, str], folder: Path) -> bytes:
    if "PULUMI_CONFIG_PASSPHRASE" in environment:
        return environment["PULUMI_CONFIG_PASSPHRASE"].encode()
    return (folder / environment["PULUMI_CONFIG_PASSPHRASE_FILE"]).read_bytes().strip()
