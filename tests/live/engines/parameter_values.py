"""Values at and beyond the limits of every recorded parameter."""

import yaml

from topologies.spec.load import parse_spec
from topologies.spec.server_parameters import Parameter, parameter_defaults, parameter_table

LARGEST = 2**63 - 1
PREVENT_START = (
    "activedefrag",
    "databases",
    "cluster-databases",
    "io-threads",
    "mptcp",
    "array-sparse-kmin",
    "array-sparse-kmax",
)
"""With one of their limits, a server may not start."""
TEXTS = {
    "availability-zone": ["zone-a"],
    "hash-seed": ["seed"],
    "ignore-warnings": ["ARM64-COW-BUG"],
    "latency-tracking-info-percentiles": ["0 100", "50.0 99.990", ""],
    "locale-collate": ["C"],
    "notify-keyspace-events": ["KEA", "xE", "K$lshzxegtd", "AKEmn"],
    "oom-score-adj-values": ["0 0 0", "2000 2000 2000"],
    "syslog-ident": ["cache"],
    "unixsocket": ["server.sock"],
    "unixsocketperm": ["0", "777", "0700"],
}
"""For parameters without recorded limits. Other texts are only tried with their default."""


def at_limits(parameter: Parameter, default: str | None) -> list[str]:
    if parameter.name in TEXTS:
        return TEXTS[parameter.name]
    if parameter.kind == "flag":
        return ["yes", "no"]
    if parameter.kind == "choice":
        return list(parameter.choices)
    if parameter.kind == "text":
        return ["0"] if "cpulist" in parameter.name else [default or ""]
    low, high = parameter.limits or (0, LARGEST)
    highest_size = 10**16 - 1  # the spec has sizes of 16 digits at most
    return [str(low), str(min(high, highest_size) if "memory" in parameter.kind else high)]


def beyond_limits(parameter: Parameter) -> list[str]:
    if parameter.kind in ("flag", "choice"):
        return ["perhaps"]
    if parameter.kind in ("text", "octal") or parameter.limits is None:
        return []
    low, high = parameter.limits
    return [str(low - 1), str(high + 1)]


def is_accepted(spec: dict, parameters: dict[str, str]) -> bool:
    """Whether `check` accepts the spec with these parameters."""
    return not parse_spec(yaml.safe_dump({**spec, "parameters": parameters})).findings.problems


def accepted_values(spec: dict) -> dict[str, list[str]]:
    """By parameter, the values at its limits that `check` accepts in this spec."""
    engine = (spec["engine"]["name"], spec["engine"]["version"])
    defaults = parameter_defaults(*engine)
    accepted = {}
    for name, parameter in parameter_table(*engine).parameters.items():
        values = [value for value in at_limits(parameter, defaults.get(name)) if is_accepted(spec, {name: value})]
        if values:
            accepted[name] = values
    return accepted
