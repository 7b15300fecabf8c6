"""The configuration of a stack, `.stacks/Pulumi.<stack>.yaml`: which spec it has, with which fields overridden.

The file belongs to this machine: Pulumi writes a salt into it that fits one passphrase. In a checkout it may be made from a
committed template. `deployed_settings.py` keeps it in step with the stack.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from topologies.errors import InvalidInput
from topologies.remedies import Remedy, advised
from topologies.spec.stack_name import STACK_NAME
from topologies.util.drafts import write_whole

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


def configured_stacks(root: Path) -> list[str]:
    """The names for which the project in `root` has a configuration, sorted."""
    names = (path.name.removeprefix("Pulumi.").removesuffix(".yaml") for path in (root / GENERATED).glob("Pulumi.*.yaml"))
    return sorted(filter(STACK_NAME.fullmatch, names))


@dataclass(frozen=True)
class StackConfig:
    """The configuration of `stack` in the project in `root`."""

    stack: str
    root: Path

    @property
    def file(self) -> Path:
        return self.root / GENERATED / f"Pulumi.{self.stack}.yaml"

    @property
    def template(self) -> Path:
        return self.root / TEMPLATES / self.file.name

    def create(self, spec: Path | None = None) -> bool:
        """Create the file for a `spec`, else from its template, else empty. Returns False when it exists."""
        if self.file.exists():
            return False
        self.file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        if spec:
            write_whole(self.file, yaml.safe_dump({"config": {f"{PROJECT}:{SPEC_KEY}": str(spec)}}))
        else:
            write_whole(self.file, self.template.read_text(encoding="utf-8") if self.template.exists() else EMPTY)
        return True

    def settings(self) -> dict[str, str]:
        """This project's unencrypted settings; empty when there is no file."""
        return _settings_in(self.file)

    def encrypted_settings(self) -> list[str]:
        """The names of the encrypted settings."""
        return [name for name, value in _values_in(self.file).items() if _is_encrypted(value)]

    def template_settings(self) -> dict[str, str]:
        return _settings_in(self.template)

    def remove_salt(self) -> bool:
        """Remove the salt of a stack that the backend does not have: its passphrase may be another one.

        Returns False when nothing was removed. Encrypted values need the salt, so it stays with them.
        """
        lines = self._lines()
        kept = [line for line in lines if not line.startswith(ENCRYPTION_LINES)]
        if kept == lines or any(line.strip().startswith(("secure:", "- secure:")) for line in lines):
            return False
        write_whole(self.file, "".join(f"{line}\n" for line in kept) or EMPTY)
        return True

    def file_id(self) -> str:
        """Tells this configuration from those of other clones by its random salt or key; empty without one."""
        found = [line for line in self._lines() if line.startswith(ENCRYPTION_LINES)]
        return hashlib.sha256(found[0].encode()).hexdigest()[:16] if found else ""

    def noted_base(self) -> dict[str, str] | None:
        """The deployed settings as of this configuration's last sync; None if their note is missing or unreadable."""
        note = next((line.removeprefix(BASE_NOTE) for line in self._lines() if line.startswith(BASE_NOTE)), "")
        try:
            base = json.loads(note)
        except ValueError:
            return None
        return base if isinstance(base, dict) else None

    def note_base(self, values: Mapping[str, str]) -> None:
        """Note in an existing configuration that it has seen these settings as deployed."""
        lines = self._lines()
        if lines and self.noted_base() != values:
            rest = "\n".join(line for line in lines if not line.startswith(BASE_NOTE)).lstrip("\n")
            # Without the empty line, the comment would belong to the first key, and go with it.
            write_whole(self.file, f"{BASE_NOTE}{json.dumps(dict(values), sort_keys=True)}\n\n{rest}\n")

    def keep_key_service(self, exported: Mapping[str, Any]) -> None:
        """Give a new configuration the key service of the state, or Pulumi would encrypt that with this machine's passphrase."""
        provider = secrets_provider_settings(exported)
        if "secretsprovider" in provider and not self.file_id():
            write_whole(self.file, "\n".join((*self._lines(), yaml.safe_dump(provider))))

    def _lines(self) -> list[str]:
        return self.file.read_text(encoding="utf-8", errors="replace").splitlines() if self.file.exists() else []


def secrets_provider_settings(exported: Mapping[str, Any]) -> dict[str, str]:
    """What a configuration needs to use the secrets provider of an exported state; nothing for Pulumi Cloud."""
    state = ((exported.get("deployment") or {}).get("secrets_providers") or {}).get("state") or {}
    if "encryptedkey" in state:
        return {"secretsprovider": state["url"], "encryptedkey": state["encryptedkey"]}
    return {"encryptionsalt": state["salt"]} if "salt" in state else {}


def _settings_in(target: Path) -> dict[str, str]:
    """Format a setting as Pulumi passes it to the program: mappings and lists as JSON."""
    plain = {key: value for key, value in _values_in(target).items() if not _is_encrypted(value)}
    return {key: value if isinstance(value, str) else json.dumps(value) for key, value in plain.items()}


def _values_in(target: Path) -> dict[str, Any]:
    if not target.exists():
        return {}
    try:
        data: Any = yaml.load(target.read_text(encoding="utf-8"), Loader=yaml.BaseLoader)  # noqa: S506 - it makes nothing but text
    except (OSError, UnicodeDecodeError, yaml.YAMLError) as error:
        reason = " ".join(str(error).split())
        raise InvalidInput(advised(f"{target} cannot be read: {reason}", Remedy.UP(first="delete it"))) from None
    config = (data or {}).get("config") or {} if isinstance(data or {}, Mapping) else None
    if not isinstance(config, Mapping):
        raise InvalidInput(advised(f"{target} is not a stack's configuration", Remedy.UP(first="delete it")))
    prefix = f"{PROJECT}:"
    return {key.removeprefix(prefix): value for key, value in config.items() if key.startswith(prefix)}


def _is_encrypted(value: Any) -> bool:
    if isinstance(value, Mapping):
        return "secure" in value or any(map(_is_encrypted, value.values()))
    return isinstance(value, list) and any(map(_is_encrypted, value))
