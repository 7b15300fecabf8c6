"""A mypy plugin that rejects advice in an f-string. The text would still show the command, but `--json` would lose it.

Join such values with `advised`, or pass them to an error as separate arguments. Where only the text is wanted, write `{value!s}`.
"""

from collections.abc import Callable

from mypy.errorcodes import ErrorCode
from mypy.nodes import CallExpr, MemberExpr, StrExpr
from mypy.plugin import MethodContext, Plugin
from mypy.types import Instance, Type, UnionType, get_proper_type

LOST_ADVICE = ErrorCode("lost-advice", "Check that no f-string drops advice", "General")
WITH_ADVICE = ("topologies.remedies.Advice", "topologies.remedies.Message", "topologies.errors.ToolkitError")
SERVER_ERROR = "topologies.servers.server_connection.Refused"
"""It holds a server's own words, and never advice."""


def _may_have_advice(value: Type) -> bool:
    value = get_proper_type(value)
    if isinstance(value, UnionType):
        return any(_may_have_advice(member) for member in value.items)
    if not isinstance(value, Instance) or value.type.has_base(SERVER_ERROR):
        return False
    return any(value.type.has_base(name) for name in WITH_ADVICE)


def _is_converted(call: MethodContext) -> bool:
    match call.context:
        case CallExpr(callee=MemberExpr(expr=StrExpr(value=template))):
            return template.startswith("{!")
    return False


def _check_format(call: MethodContext) -> Type:
    """mypy reads each field of an f-string as a call of `str.format`."""
    values = [value for argument in call.arg_types for value in argument]
    if any(map(_may_have_advice, values)) and not _is_converted(call):
        message = "An f-string drops the advice of this value; use advised(), or !s for the text alone"
        call.api.fail(message, call.context, code=LOST_ADVICE)
    return call.default_return_type


class AdvicePlugin(Plugin):
    def get_method_hook(self, fullname: str) -> Callable[[MethodContext], Type] | None:
        return _check_format if fullname == "builtins.str.format" else None


def plugin(_version: str) -> type[Plugin]:
    return AdvicePlugin
