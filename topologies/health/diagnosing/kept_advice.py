"""The two decisions about kept writes that conflict with those of the stack. Pure."""

from collections.abc import Sequence

from topologies.remedies import Advice, Remedy


def keep_stack_state(stack: str, names: Sequence[str]) -> Advice:
    return Remedy.DISCARD_KEPT(stack, *names, when="to keep what the stack has")


def take_kept_state(stack: str, name: str) -> Advice:
    options = ("--overwrite", "--accept-loss")
    return Remedy.MERGE_KEPT(stack, name, *options, when="to take the kept state", gives_up="the stack's values")
