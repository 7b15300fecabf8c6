"""The field `engine`: server software, version, image and modules."""

from typing import Annotated, Any, Self

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    ModelWrapValidatorHandler,
    PrivateAttr,
    ValidationInfo,
    field_validator,
    model_validator,
)

from topologies.spec.engine_versions import OLDEST_VERSIONS, UNRECORDED_VERSIONS, EngineName, tested_versions, version_key
from topologies.spec.modules.known import Uncategorised

ALL_MODULES = "all"
"""In `modules`: every module that the image loads by itself."""


def _module_list(value: object) -> object:
    """Accept `none`, and names without a list: `json` or `json, search`."""
    if value is False or (isinstance(value, str) and value.lower() in ("none", "off", "no", "false")):
        return ()
    if isinstance(value, str):
        value = value.split(",")
    if isinstance(value, list):
        return tuple(" ".join(entry.split()) if isinstance(entry, str) else entry for entry in value)
    return (ALL_MODULES,) if value is True else value


Modules = Annotated[tuple[str, ...] | None, BeforeValidator(_module_list, json_schema_input_type=list[str] | str | None)]


class EngineSpec(BaseModel):
    """The server software: an engine and its major.minor version, or any image with the server, its client and `sh`."""

    # What a spec leaves open is settled by `docker/images/engine_choice.py`. Until then `version` is only a placeholder: see
    # `versions`.
    model_config = ConfigDict(frozen=True, extra="forbid", validate_default=True, strict=True)

    name: EngineName = Field("redis", description="server software")
    version: str = Field(
        default_factory=lambda data: UNRECORDED_VERSIONS[data.get("name", "redis")],
        pattern=r"^[1-9]\d{0,2}\.(0|[1-9]\d{0,2})$",
        description="major.minor, or a major version for its newest tested one; the inventory has the exact version; default: "
        "what the stack has, and for a new one the newest tested that can be pulled or built",
    )
    image: str | None = Field(
        None,
        description="any other image, pulled when missing. Name a version or digest, because `latest` changes under a running "
        "stack; default: the official one, else one built from packages",
    )
    user: str | None = Field(None, description="user in the image that runs the server, never root; default: the engine's name")
    modules: Modules = Field(
        None,
        description="`all`, `none`, or a list of the image's modules (`json`, `search`) and of paths, with arguments; default: "
        "what the stack has, and for a new one all that its image loads by itself",
    )

    _major: str = PrivateAttr("")
    """Of `version: 8`, where that leaves a choice."""
    _uncategorised: Uncategorised = PrivateAttr(Uncategorised())
    _exact_version: str = PrivateAttr("")

    @field_validator("version", mode="before")
    @classmethod
    def _refuse_old_major_version(cls, version: Any, info: ValidationInfo) -> Any:
        name = info.data.get("name", "redis")
        oldest = OLDEST_VERSIONS[name]
        if isinstance(version, str) and version.isdecimal() and int(version) < version_key(oldest)[0]:
            raise ValueError(f"is too old for this toolkit; use {oldest} or later, for example {tested_versions(name)[0]}")
        return version

    @model_validator(mode="wrap")
    @classmethod
    def _accept_major_version(cls, data: Any, handler: ModelWrapValidatorHandler[Self]) -> Self:
        major = data.get("version") if isinstance(data, dict) else None
        matching = [found for found in tested_versions(data.get("name", "redis")) if _major(found) == major] if major else []
        if not matching:
            return handler(data)
        engine = handler({**data, "version": matching[-1]})
        engine._major = _major(matching[-1]) if len(matching) > 1 else ""
        return engine

    @property
    def is_version_open(self) -> bool:
        return bool(self._major) or "version" not in self.model_fields_set

    @property
    def versions(self) -> tuple[str, ...]:
        """The versions that a new stack may get, newest first."""
        return tuple(filter(self.allows, tested_versions(self.name))) if self.is_version_open else (self.version,)

    @property
    def versions_to_check(self) -> tuple[str, ...]:
        """A spec is refused without asking Docker only if all of these refuse it: an existing stack may not have the newest."""
        return tuple(dict.fromkeys((self.versions[0], self.version)))

    @property
    def title(self) -> str:
        """For messages: `redis 8.8`."""
        return f"{self.name} {self.versions[0]}"

    @property
    def is_known_from_image_only(self) -> bool:
        """Whether the server may know more than any recorded list: its image decides, or a module of the user."""
        return bool(self.image and self.is_version_open) or any(entry.startswith("/") for entry in self.modules or ())

    @property
    def uncategorised(self) -> Uncategorised:
        """The commands of its modules that their ACL category lacks. Known only once the image was asked."""
        return self._uncategorised

    def with_uncategorised(self, commands: Uncategorised) -> "EngineSpec":
        engine = self.model_copy()
        engine._uncategorised = commands
        return engine

    @property
    def exact_version(self) -> str:
        """The version with its patch number once the image was asked, and until then major.minor."""
        return self._exact_version or self.version

    def with_exact_version(self, version: str) -> "EngineSpec":
        engine = self.model_copy()
        engine._exact_version = version
        return engine

    def allows(self, version: str) -> bool:
        """Whether a major.minor version agrees with what is declared."""
        return self._major in ("", _major(version)) if self.is_version_open else version == self.version

    def with_fields(self, **fields: Any) -> "EngineSpec":
        """A copy whose version is no longer open."""
        return EngineSpec.model_validate({**self.model_dump(), **fields})


def _major(version: str) -> str:
    return version.partition(".")[0]
