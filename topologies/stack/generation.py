"""Orders the states of a stack without a clock. Pure.

An update writes its generation to Pulumi's state before it changes anything. When it ends, and only if it has changed
something, the generation goes to the Docker hosts, too. So the true state is never behind the hosts, however an update ends.
"""

import hashlib
from collections.abc import Collection
from dataclasses import dataclass


@dataclass(frozen=True)
class Generation:
    """`branch` tells apart updates with the same number, which two copies of one state may run."""

    number: int = 0
    branch: str = ""

    def __str__(self) -> str:
        return f"{self.number}-{self.branch}"

    @classmethod
    def parse(cls, text: str) -> "Generation":
        number, _, branch = text.partition("-")
        return cls(int(number), branch)

    def is_behind(self, on_hosts: Collection["Generation"]) -> bool:
        newest = max((generation.number for generation in on_hosts), default=-1)
        return self.number < newest or (self.number == newest and self not in on_hosts)

    def following(self, on_hosts: Collection["Generation"], change: str) -> "Generation":
        """The generation of an update that deploys `change`. It is not random, because an update must match its preview.

        The number follows the hosts, so a state cannot overtake them through updates that change nothing.
        """
        newest = max((generation.number for generation in on_hosts), default=self.number)
        return Generation(max(newest + 1, self.number), hashlib.sha256(f"{self} {change}".encode()).hexdigest()[:12])
