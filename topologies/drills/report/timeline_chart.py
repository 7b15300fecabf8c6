"""Time lines of one repetition: writes, latency and roles of each shard; what the instances of each workload did."""

from collections.abc import Iterable, Mapping, Sequence
from math import log10
from typing import Any

from topologies.drills.judge.evaluate import Repetition
from topologies.drills.judge.unavailability import MAIN, ShardWindow
from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.svg import LEFT, PLOT, RIGHT, WIDTH, Scale, line, path, rect, short_number, svg, text, ticks

HEAD = 52
"""Room for the flags of the fault."""
FOOT = 22
LANE_HEAD = 36
RATE_HEIGHT = 58
ROLE_HEIGHT = 20
LATENCY_HEIGHT = 54
LANE_BODY = RATE_HEIGHT + ROLE_HEIGHT + LATENCY_HEIGHT
LANE_HEIGHT = LANE_HEAD + LANE_BODY + 18
WORKLOAD_HEIGHT = 22 + RATE_HEIGHT + 18
LATENCY_MS = (0.1, 10_000.0)
FLAGS = {
    "cut": "backup",
    "inject": "fault",
    "evidence": "evidence",
    "survival": "survival",
    "unhealthy": "not healthy",
    "effects": "effects",
    "heal": "heal",
    "healed": "healed",
}

Lane = Mapping[str, Any]
"""Cells of one shard or workload, as the journal has them: `start`, `width`, and a list per count."""
Mark = Mapping[str, Any]
"""A moment of a fault or a role change, as the journal has it."""


def shard_chart(repetition: Repetition, hover: bool = True) -> str:
    """One lane per shard and side. `hover`: every cell shows its figures under the pointer."""
    lanes: Sequence[Lane] = repetition.drawing.get("lanes", ())
    marks: Sequence[Mark] = repetition.drawing.get("marks", ())
    x = _time_scale(lanes)
    height = HEAD + LANE_HEIGHT * len(lanes) + FOOT
    parts = _background(marks, x, height)
    for number, lane in enumerate(lanes):
        window = next((w for w in repetition.windows if w.shard == lane["shard"] and w.side == lane["side"]), None)
        parts += _shard_lane(lane, window, marks, x, HEAD + number * LANE_HEIGHT, hover)
    parts += fault_flags(marks, x, height - 26)
    return svg(height, f"Time line of repetition {repetition.number}", parts)


def workload_chart(repetition: Repetition) -> str:
    """One lane per workload: what its instances did, how that ended, and when something was lost or a promise broken."""
    uses = [use for use in repetition.uses if use.drawing.get("ok")]
    marks: Sequence[Mark] = repetition.drawing.get("marks", ())
    x = _time_scale([use.drawing for use in uses])
    height = HEAD + WORKLOAD_HEIGHT * len(uses) + FOOT
    parts = _background(marks, x, height)
    for number, use in enumerate(uses):
        top = HEAD + number * WORKLOAD_HEIGHT + 22
        parts.append(text(LEFT, top - 8, use.name, "value"))
        parts += _rate(use.drawing, x, top)
        if use.verdict is not Verdict.UNKNOWN:
            parts += _losses(use.drawing.get("bad", ()), x, top + RATE_HEIGHT + 1, use.verdict)
    parts += fault_flags(marks, x, height - 26)
    return svg(height, f"Workloads in repetition {repetition.number}", parts)


def _time_scale(lanes: Iterable[Lane]) -> Scale:
    lanes = list(lanes)
    return Scale(min((lane["start"] for lane in lanes), default=0), max(map(_end, lanes), default=1), LEFT, PLOT)


def _end(lane: Lane) -> float:
    return float(lane["start"] + lane["width"] * len(lane["ok"]))


def _losses(moments: Iterable[float], x: Scale, top: float, verdict: Verdict) -> list[str]:
    is_broken = verdict is Verdict.FALSE
    css, what = ("role-down", "a promise was broken") if is_broken else ("lost", "within what is allowed")
    return [path(css, f"M{x(moment):g} {top:g}l5 9h-10z", f"{moment:+.3f} s: {what}") for moment in moments]


def _background(marks: Sequence[Mark], x: Scale, height: float) -> list[str]:
    """The time axis, and a band from the fault to its heal."""
    parts = []
    injected = next((mark["at"] for mark in marks if mark["what"] == "fault" and mark["stage"] == "inject"), None)
    if injected is not None:
        until = max((mark["until"] for mark in marks if mark["what"] == "fault" and mark["stage"] == "healed"), default=x.high)
        title = f"fault in force for {until - injected:.2f} s"
        parts.append(rect(x(injected), HEAD - 4, x(until) - x(injected), height - HEAD - 22, "fault-band", title))
    for tick in ticks(x.low, x.high, 12):
        parts.append(line(x(tick), HEAD, x(tick), height - 24, "grid"))
        parts.append(text(x(tick), height - 8, f"{tick:+g} s" if tick else "fault", "axis", "middle"))
    return parts


def fault_flags(marks: Sequence[Mark], x: Scale, bottom: float) -> list[str]:
    """Flags for every step of the fault. Where there is no room for a label, the tooltip has to do."""
    parts = []
    row_ends = [-1e9, -1e9]
    for mark in marks:
        if mark["what"] != "fault":
            continue
        stage, at = mark["stage"], x(mark["at"])
        css = "flag-heal" if stage in ("heal", "healed") else "flag-fault"
        label = f"{FLAGS[stage]}: {', '.join(mark['targets'])}" if stage == "inject" else FLAGS[stage]
        if mark["fault"] == "takeover":
            label = "takeover by hand"
        row = 0 if at - row_ends[0] > 6 else 1
        has_room = at > row_ends[row]
        if has_room:
            row_ends[row] = at + 7 * len(label) + 8
        y = 16 + 18 * row
        is_long = stage in ("inject", "healed")
        parts.append(line(at, y, at, bottom if is_long else HEAD - 4, css if is_long else f"{css} faint"))
        parts.append(rect(at, y - 11, 4, 14, css, f"{mark['at']:+.3f} s {mark['fault']} {stage}: {mark['text']}"))
        if has_room:
            parts.append(text(at + 8, y, label, f"{css} flag"))
    return parts


def _shard_lane(
    lane: Lane, window: ShardWindow | None, marks: Sequence[Mark], x: Scale, top: float, hover: bool
) -> list[str]:  # fmt: skip
    is_main = lane["side"] == MAIN
    name = f"shard {lane['shard']}" + ("" if is_main else f", {lane['side']}")
    css = "lane-name hit" if window and window.hit and is_main else "lane-name"
    body = top + LANE_HEAD
    parts = [text(LEFT, top + 14, name, css)]
    if window is not None:
        parts.append(text(WIDTH - RIGHT, top + 14, _counts(window), "lane-words", "end"))
        parts += _outages(window, _end(lane), x, body)
    parts += _rate(lane, x, body, hover)
    parts += _latency(lane, x, body + RATE_HEIGHT + ROLE_HEIGHT)
    if is_main:
        parts += _roles(
            [mark for mark in marks if mark["what"] == "role" and mark["shard"] == lane["shard"]], x, body + RATE_HEIGHT + 10
        )
    if window is not None and window.outages:
        parts.append(_outage_label(window, _end(lane), x, body + RATE_HEIGHT / 2 + 5))
    return parts


def _counts(window: ShardWindow) -> str:
    counts = ((window.refused, "refused"), (window.shed, "not sent"), (window.unknown, "unknown"))
    texts = [f"{window.acknowledged:,} acknowledged", *(f"{count:,} {what}" for count, what in counts if count)]
    return " · ".join([*texts, f"longest gap {window.longest_gap:.2f} s"])


def _longest_outage(window: ShardWindow, end: float) -> tuple[float, float]:
    outages = [(start, end if until is None else until) for start, until in window.outages]
    return max(outages, key=lambda outage: outage[1] - outage[0])


def _outages(window: ShardWindow, end: float, x: Scale, top: float) -> list[str]:
    """Shades every outage, and shows the parts of the longest one above the lane."""
    if not window.outages:
        return []
    parts = [
        rect(x(start), top, x(end if until is None else until) - x(start), LANE_BODY, "outage") for start, until in window.outages
    ]
    start, until = _longest_outage(window, end)
    detected = start + (window.detection or 0)
    pieces = (
        ("detection", start, window.detection),
        ("election", detected, window.election),
        ("client recovery", until - (window.client_recovery or 0), window.client_recovery),
    )
    for name, at, seconds in pieces:
        if seconds is not None:
            css = name.replace(" ", "-")
            parts.append(rect(x(at), top - 10, x(at + seconds) - x(at), 7, css, f"{name} {seconds:.3f} s"))
    return parts


def _outage_label(window: ShardWindow, end: float, x: Scale, y: float) -> str:
    start, until = _longest_outage(window, end)
    label = f"{window.unavailable:.2f} s refused" if window.recovered else "never recovered"
    if x(until) - x(start) > 110:
        return text((x(start) + x(until)) / 2, y, label, "outage-label", "middle")
    return text(x(until) + 6, y, label, "outage-label")


def _rate(lane: Lane, x: Scale, top: float, hover: bool = False) -> list[str]:
    """Stacked bars: acknowledged (kept, then lost), unknown and refused writes by the moment at which they were planned."""
    lost = lane.get("lost", [0] * len(lane["ok"]))
    kept = [ok - gone for ok, gone in zip(lane["ok"], lost, strict=True)]
    cells = list(zip(kept, lost, lane["info"], lane["fail"], strict=True))
    totals = sorted(sum(cell) for cell in cells)
    usual_most = totals[int(len(totals) * 0.98)] if totals else 0
    most = max(usual_most * 1.15, 1)
    y = Scale(0, most, 0, RATE_HEIGHT)
    bottom = top + RATE_HEIGHT
    bars: dict[str, list[str]] = {"ok": [], "lost": [], "info": [], "fail": []}
    tooltips = []
    for number, cell in enumerate(cells):
        left, right = x(lane["start"] + number * lane["width"]), x(lane["start"] + (number + 1) * lane["width"])
        base = 0
        for css, count in zip(bars, cell, strict=True):
            if count:
                low, high = y(base), y(base + count)
                bars[css].append(f"M{left:g} {bottom - low:.1f}H{right:g}V{bottom - high:.1f}H{left:g}z")
                base += count
        if hover and base:
            tooltips.append(rect(left, top, right - left, LANE_BODY, "hover", _cell_text(lane, number)))
    return [
        line(LEFT, bottom, WIDTH - RIGHT, bottom, "base"),
        *(path(css, "".join(commands)) for css, commands in bars.items() if commands),
        text(LEFT - 8, top + RATE_HEIGHT * 0.13 + 4, f"{short_number(most / 1.15 / lane['width'])}/s", "axis", "end"),
        text(LEFT - 8, bottom + 3, "0", "axis", "end"),
        *tooltips,
    ]


def _cell_text(lane: Lane, number: int) -> str:
    at = lane["start"] + number * lane["width"]
    further = (("lost", "of them lost"), ("fail", "refused"), ("info", "unknown"))
    texts = [f"{at:+.3f} s", f"{lane['ok'][number]} acknowledged"]
    texts += [f"{lane[name][number]} {what}" for name, what in further if lane[name][number]]
    if lane["p50"][number] is not None:
        texts.append(f"p50 {lane['p50'][number]:.2f}, p99 {lane['p99'][number]:.2f}, max {lane['max'][number]:.2f} ms")
    return ", ".join(texts)


def _latency(lane: Lane, x: Scale, top: float) -> list[str]:
    """Latency of acknowledged writes on a logarithmic scale: median, p99 and maximum."""
    lowest, highest = LATENCY_MS
    scale = Scale(log10(lowest), log10(highest), 0, LATENCY_HEIGHT)

    def y(milliseconds: float) -> float:
        return top + LATENCY_HEIGHT - scale(log10(max(milliseconds, lowest)))

    parts = []
    for value, label in ((1.0, "1 ms"), (100.0, "100 ms"), (10_000.0, "10 s")):
        parts.append(line(LEFT, y(value), WIDTH - RIGHT, y(value), "grid"))
        parts.append(text(LEFT - 8, y(value) + 4, label, "axis", "end"))
    for name in ("max", "p99", "p50"):
        commands, command = [], "M"
        for number, value in enumerate(lane[name]):
            if value is None:
                command = "M"  # the line is interrupted
                continue
            commands.append(f"{command}{x(lane['start'] + (number + 0.5) * lane['width']):g} {y(value):.1f}")
            command = "L"
        if commands:
            parts.append(path(f"latency-{name}", "".join(commands)))
    return parts


def _roles(marks: Sequence[Mark], x: Scale, y: float) -> list[str]:
    """Role changes as diamonds, with a label where there is room; promotions first."""
    parts, label_end = [], -1e9
    for number, mark in enumerate(marks):
        at, label = x(mark["at"]), f"{mark['node']} {mark['role']}"
        end = at + 9 + 6.3 * len(label)
        next_mark = x(marks[number + 1]["at"]) - 8 if number + 1 < len(marks) else WIDTH
        if at > label_end and end < (WIDTH if mark["role"] == "primary" else next_mark):
            parts.append(text(at + 9, y + 4, label, "role-label"))
            label_end = end
        css = {"primary": "role-primary", "replica": "role-replica"}.get(mark["role"], "role-down")
        title = f"{mark['at']:+.3f} s {mark['node']} is {mark['role']} (seen by {mark['by']})"
        parts.append(path(css, f"M{at:g} {y - 6:g}l6 6l-6 6l-6 -6z", title))
    return parts
