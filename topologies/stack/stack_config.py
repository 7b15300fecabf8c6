"""The configuration of a stack, `.stacks/Pulumi.<stack>.yaml`: which spec it has, with which fields overridden.

The file is made from a committed template and belongs to this machine: Pulumi writes a salt into it that fits one passphrase.
`deployed_settings.py` keeps it in step with the stack.
"""

import hashlib
import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from topologies.errors import InvalidInput, UsageError
from topologies.paths import PROJECT_FOLDER
from topologies.security.rotation_phases import ROTATION_PREFIX
from topologies.spec.fields.stack import Spec
from topologies.spec.load import load_spec
from topologies.spec.stack_name import STACK_NAME

PROJECT = "redis-topologies"
TEMPLATES = Path("configs/stacks")
SPECS = Path("configs")
GENERATED = Path(".stacks")
SPEC_KEY = "spec"
OWNER_KEY = "owner"
"""The owner id of a stack that was adopted, see `topologies/stack/ownership.py`."""
EMPTY = "config: {}\n"
BASE_NOTE = "# Last seen as deployed (written by `up`): "
"""Begins the first line of the file. Pulumi keeps comments when it edits one."""
ENCRYPTION_LINES = ("encryptionsalt:", "encryptedkey:")


def file_name(stack: str) -> str:
    return f"Pulumi.{stack}.yaml"


def possible_stacks(root: Path = PROJECT_FOLDER) -> tuple[str, ...]:
    """Names for which a template, a spec or a configuration exists, sorted."""
    configured = (path for folder in (TEMPLATES, GENERATED) for path in (root / folder).glob(file_name("*")))
    names = {path.name.removeprefix("Pulumi.").removesuffix(".yaml") for path in configured}
    return tuple(sorted(names | {path.stem for path in (root / SPECS).glob("*.yaml")}))


def create(stack: str, root: Path = PROJECT_FOLDER, needs_spec: bool = True) -> bool:
    """Create the configuration from its template, or an empty one for the spec `configs/<stack>.yaml`; False when it exists.

    Raises UsageError for a name that Docker objects cannot have. Raises InvalidInput when it `needs_spec`, and there is
    neither a template nor a spec.
    """
    if not STACK_NAME.fullmatch(stack):
        raise UsageError(
            f"{stack!r} cannot be a stack's name: use lower-case letters, digits and hyphens, at most 40, for example cluster-b"
        )
    target = root / GENERATED / file_name(stack)
    if target.exists():
        return False
    template = root / TEMPLATES / file_name(stack)
    if needs_spec and not template.exists() and not (root / SPECS / f"{stack}.yaml").exists():
        raise InvalidInput(
            f"there is no stack {stack}: neither {SPECS}/{stack}.yaml nor {TEMPLATES}/{file_name(stack)} exists; "
            f"write such a spec, or use one of: {', '.join(possible_stacks(root)) or 'none yet'}"
        )
    target.parent.mkdir(mode=0o700, exist_ok=True)
    _write(target, template.read_text(encoding="utf-8") if template.exists() else EMPTY)
    return True


def remove_salt(stack: str, root: Path = PROJECT_FOLDER) -> bool:
    """Remove the salt from the configuration of a stack that the backend does not have: its passphrase may be another one.

    Returns False when nothing was removed. Encrypted values need the salt, so it stays with them.
    """
    target = root / GENERATED / file_name(stack)
    lines = target.read_text(encoding="utf-8").splitlines(keepends=True)
    kept = [line for line in lines if not line.startswith(ENCRYPTION_LINES)]
    if kept == lines or any(line.strip().startswith(("secure:", "- secure:")) for line in lines):
        return False
    _write(target, "".join(kept) or EMPTY)
    return True


def _lines(stack: str, root: Path) -> list[str]:
    target = root / GENERATED / file_name(stack)
    return target.read_text(encoding="utf-8", errors="replace").splitlines() if target.exists() else []


def file_id(stack: str, root: Path = PROJECT_FOLDER) -> str:
    """Tells this configuration from those of other clones by its random salt or key; empty without one."""
    found = [line for line in _lines(stack, root) if line.startswith(ENCRYPTION_LINES)]
    return hashlib.sha256(found[0].encode()).hexdigest()[:16] if found else ""


def noted_base(stack: str, root: Path = PROJECT_FOLDER) -> dict[str, str] | None:
    """The deployed settings that this configuration saw last; None when it has no readable note of them."""
    note = next((line.removeprefix(BASE_NOTE) for line in _lines(stack, root) if line.startswith(BASE_NOTE)), "")
    try:
        base = json.loads(note)
    except ValueError:
        return None
    return base if isinstance(base, dict) else None


def note_base(stack: str, values: Mapping[str, str], root: Path = PROJECT_FOLDER) -> None:
    """Note in an existing configuration that it has seen these settings as deployed."""
    lines = _lines(stack, root)
    if lines and noted_base(stack, root) != values:
        rest = "\n".join(line for line in lines if not line.startswith(BASE_NOTE)).lstrip("\n")
        # Without the empty line, the comment would belong to the first key, and go with it.
        _write(root / GENERATED / file_name(stack), f"{BASE_NOTE}{json.dumps(dict(values), sort_keys=True)}\n\n{rest}\n")


def secrets_provider_settings(exported: Mapping[str, Any]) -> dict[str, str]:
    """What a configuration needs to use the secrets provider of an exported state; nothing for Pulumi Cloud."""
    state = ((exported.get("deployment") or {}).get("secrets_providers") or {}).get("state") or {}
    if "encryptedkey" in state:
        return {"secretsprovider": state["url"], "encryptedkey": state["encryptedkey"]}
    return {"encryptionsalt": state["salt"]} if "salt" in state else {}


def keep_key_service(stack: str, exported: Mapping[str, Any], root: Path = PROJECT_FOLDER) -> None:
    """Give a new configuration the key service of the state, or Pulumi would encrypt that with this machine's passphrase."""
    provider = secrets_provider_settings(exported)
    if "secretsprovider" in provider and not file_id(stack, root):
        _write(root / GENERATED / file_name(stack), "\n".join((*_lines(stack, root), yaml.safe_dump(provider))))


def _write(target: Path, text: str) -> None:
    draft = target.with_name(f".{target.name}.{os.getpid()}")
    draft.write_text(text, encoding="utf-8")
    draft.replace(target)


def settings(stack: str, root: Path = PROJECT_FOLDER) -> dict[str, str]:
    """This project's settings in the configuration of a stack, without encrypted ones; none when there is no configuration."""
    return _settings_in(root / GENERATED / file_name(stack))


def template_settings(stack: str, root: Path = PROJECT_FOLDER) -> dict[str, str]:
    """The settings with which the configuration of a stack begins."""
    return _settings_in(root / TEMPLATES / file_name(stack))


def _settings_in(target: Path) -> dict[str, str]:
    if not target.exists():
        return {}
    try:
        data: Any = yaml.load(target.read_text(encoding="utf-8"), Loader=yaml.BaseLoader)  # noqa: S506 - it makes nothing but text
    except (OSError, UnicodeDecodeError, yaml.YAMLError) as error:
        reason = " ".join(str(error).split())
        raise InvalidInput(
            f"{GENERATED}/{target.name} cannot be read: {reason}; delete it, and `redis-topologies up` makes a new one"
        ) from None
    config = (data or {}).get("config") or {} if isinstance(data or {}, Mapping) else None
    if not isinstance(config, Mapping):
        raise InvalidInput(
            f"{GENERATED}/{target.name} is not a stack's configuration; delete it, and `redis-topologies up` makes a new one"
        )
    prefix = f"{PROJECT}:"
    own = {key.removeprefix(prefix): value for key, value in config.items() if key.startswith(prefix)}
    # Pulumi gives the program a mapping or a list as JSON.
    return {key: value if isinstance(value, str) else json.dumps(value) for key, value in own.items() if not _is_encrypted(value)}


def _is_encrypted(value: Any) -> bool:
    if isinstance(value, Mapping):
        return "secure" in value or any(map(_is_encrypted, value.values()))
    return isinstance(value, list) and any(map(_is_encrypted, value))


def read_spec(stack: str, values: Mapping[str, str], root: Path = PROJECT_FOLDER) -> Spec:
    """The spec of a stack by its settings: the file that `spec` names, else `configs/<stack>.yaml`, with overridden fields."""
    path = Path(values.get(SPEC_KEY, f"{SPECS}/{stack}.yaml"))
    overrides = {k: v for k, v in values.items() if k not in (SPEC_KEY, OWNER_KEY) and not k.startswith(ROTATION_PREFIX)}
    return load_spec(path if path.is_absolute() else root / path, overrides)
