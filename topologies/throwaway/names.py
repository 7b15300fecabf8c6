"""Names of throwaway stacks. Each is new, so that it is never that of a real stack."""

import secrets

LONGEST_NAME = 40
RANDOM_BYTES = 3


def new_name(for_stack: str | None, purpose: str) -> str:
    """`shop-rehearsal-3f9a1c`, or `sandbox-3f9a1c07` for a stack that belongs to no other."""
    if for_stack is None:
        return f"{purpose}-{secrets.token_hex(RANDOM_BYTES + 1)}"
    return name_prefix(for_stack, purpose) + secrets.token_hex(RANDOM_BYTES)


def name_prefix(for_stack: str, purpose: str) -> str:
    middle = f"-{purpose}-"
    return for_stack[: LONGEST_NAME - len(middle) - 2 * RANDOM_BYTES].rstrip("-") + middle
