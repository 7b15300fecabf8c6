"""How far the rotation of a secret is, as part of the stack's configuration. Pure.

Secrets are numbered; each rotation makes the next generation. In the configuration only numbers and phases are found, so that any
`pulumi up` continues with the same valid secrets.
"""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Literal

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, ValidationError

from topologies.errors import InvalidInput
from topologies.remedies import Remedy, advised

ROTATION_PREFIX = "rotation-of-"
WITHOUT_GRACE_SECONDS = 600.0
"""Without a grace period, the next update revokes the old password. If that never comes, the nodes do so after this time."""
Phase = Literal["accept", "use", "done"]
"""`accept`: the new secret is valid beside the old one, which is still in use. `use`: the new one is in use, the old one still
valid. `done`: only the new one is valid."""


class _Frozen(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid")


class Rotation(_Frozen):
    """The newest generation of a secret, and how far its introduction is. The grace period ends at `ends`, once it has begun.

    That of a password begins within the update that puts the new one in use, so that nodes know its end whatever happens next.
    """

    generation: int = Field(ge=1)
    phase: Phase = "accept"
    grace_seconds: float = 0.0
    ends: AwareDatetime | None = None

    def advanced(self, now: datetime, grace_in: Phase) -> "Rotation":
        """The next step, or the same while the grace period lasts. Only after `pulumi up` has carried out this one."""
        if self.phase == "done":
            return self
        if self.phase == grace_in and self.ends is None:
            return self.model_copy(update={"ends": now + timedelta(seconds=self.grace_seconds)})
        if self.phase == grace_in and self.ends is not None and now < self.ends:
            return self
        if self.phase == "accept":
            return self.model_copy(update={"phase": "use", "ends": None})
        return Rotation(generation=self.generation, phase="done")

    def ending_by(self, latest: datetime) -> "Rotation":
        """With a running grace period shortened to that moment."""
        return self.model_copy(update={"ends": min(self.ends, latest)}) if self.ends else self

    @property
    def instruction(self) -> dict[str, Any]:
        """What providers need to know; the rest must not look like a change to them."""
        return {"generation": self.generation, "phase": self.phase}

    @property
    def grace(self) -> dict[str, Any]:
        """What the provider of passwords also needs while the old one is valid."""
        if self.phase != "use":
            return {}
        seconds = self.grace_seconds or WITHOUT_GRACE_SECONDS
        return {"grace_seconds": seconds, **({"ends": self.ends.isoformat()} if self.ends else {})}


class Rotations(_Frozen):
    """All rotations of a stack: passwords by user, the certificates of the nodes, and their authority.

    The generation of the last two is the Unix time at which they were ordered. Certificates have no phases, because everybody
    trusts the next one, too: those that are older than the order are replaced.
    """

    passwords: Mapping[str, Rotation] = {}
    certificates: Rotation | None = None
    ca: Rotation | None = None

    @property
    def _all(self) -> tuple[Rotation, ...]:
        return tuple(one for one in (*self.passwords.values(), self.certificates, self.ca) if one is not None)

    @property
    def unfinished(self) -> bool:
        return any(one.phase != "done" for one in self._all)

    @property
    def ends(self) -> datetime | None:
        """When the first grace period ends."""
        return min((one.ends for one in self._all if one.ends is not None), default=None)

    @property
    def waiting(self) -> bool:
        """Whether there is nothing to do until a grace period ends."""
        return self.unfinished and all(one.ends is not None for one in self._all if one.phase != "done")

    def advanced(
        self,
        now: datetime,
        authority_ends: datetime | None = None,
        *,
        password_ends: Mapping[str, datetime] | None = None,
        update_seconds: float = 0.0,
    ) -> "Rotations":
        """Applications learn a new password when it is in use, and a new authority before its certificates are.

        The grace period of an authority that begins now lasts until `authority_ends` at most. `password_ends` are the deadlines
        that nodes have, by user. The grace period of a password grows by `update_seconds`, which pass before anybody can use it.
        """
        ca = self.ca and self.ca.advanced(now, grace_in="accept")
        if ca and ca != self.ca and authority_ends:
            ca = ca.ending_by(authority_ends)
        passwords = {}
        for user, rotation in self.passwords.items():
            following = rotation.advanced(now, grace_in="use")
            if rotation.phase == "accept" and rotation.grace_seconds:
                following = following.model_copy(update={"grace_seconds": rotation.grace_seconds + update_seconds})
            elif rotation.phase == "use" and password_ends and user in password_ends:
                following = following.ending_by(password_ends[user]).advanced(now, grace_in="use")
            passwords[user] = following
        return self.model_copy(update={"passwords": passwords, "ca": ca})

    @property
    def for_passwords(self) -> dict[str, Any]:
        return {user: rotation.instruction | rotation.grace for user, rotation in self.passwords.items()}

    @property
    def password_phases(self) -> dict[str, Any]:
        return {user: rotation.instruction for user, rotation in self.passwords.items()}

    @property
    def for_certificates(self) -> dict[str, Any]:
        found = {"certificates": self.certificates, "ca": self.ca}
        return {name: one.instruction for name, one in found.items() if one is not None}


NO_ROTATIONS = Rotations()


def config_key(stack: str) -> str:
    """Name of the setting in the stack's configuration. One program may declare several stacks."""
    return f"{ROTATION_PREFIX}{stack}"


def parse(text: str | None, stack: str) -> Rotations:
    """The rotations from the configuration of a stack; raises InvalidInput."""
    if not text:
        return NO_ROTATIONS
    try:
        return Rotations.model_validate_json(text)
    except ValidationError as error:
        reason = error.errors()[0]["msg"]
        raise InvalidInput(
            advised(
                f"the setting {config_key(stack)} is damaged ({reason}). Without it, everything that is valid now stays valid",
                Remedy.PULUMI(stack, "config", "rm", config_key(stack)),
            )
        ) from None
