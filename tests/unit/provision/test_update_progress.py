"""Pulumi's events become lines about nodes. The events have the shape that Pulumi 3.259 prints."""

import json
import subprocess
import threading

import pytest

from topologies.provision.lifecycle.update_failure import Complaint
from topologies.provision.lifecycle.update_progress import BEGINS, DONE, asks_for_pulumi_output, shown_progress

CONTAINER, GATE = "docker:index/container:Container", "pulumi-python:dynamic/redis:Gate"
PASSWORD = "5e" * 32


def urn(kind, name):
    return f"urn:pulumi:shop::redis-topologies::redis:topology:Topology${kind}::{name}"


def step(moment, op, kind, name, **inputs):
    return {moment: {"metadata": {"op": op, "urn": urn(kind, name), "type": kind, "old": None, "new": {"inputs": inputs}}}}


def said(severity, message, **more):
    return {"diagnosticEvent": {"message": f"{message}\n\n", "severity": severity, **more}}


def shown(*events, end=""):
    lines, problems = [], []
    with shown_progress(lines.append, problems.append, problems.append) as file:
        subprocess.run(
            ["cat"], input="".join(f"{json.dumps(event)}\n" for event in events) + end, stdout=file, text=True, check=True
        )
    return lines, problems


def test_a_replacement_is_told_without_gates_and_carriers():
    assert shown(
        said("debug", f"redis://app:{PASSWORD}@127.0.0.1"),
        step(DONE, "create-replacement", CONTAINER, "carrier", start=False),
        step(DONE, "create", GATE, "node-3-gate"),
        step(DONE, "create", CONTAINER, "node-3", start=True),
        step(DONE, "same", CONTAINER, "node-1"),
        step(BEGINS, "update", GATE, "node-2-gate"),
        step(BEGINS, "delete-replaced", CONTAINER, "node-2"),
        step(DONE, "replace", CONTAINER, "node-2"),
        step(DONE, "create-replacement", CONTAINER, "node-2"),
        said("info", "node-3 gets slots 0-5460"),
        {"summaryEvent": {"result": "succeeded", "resourceChanges": {"same": 9, "replace": 2}}},
    ) == (
        [
            "started node-3",
            "waiting until the stack can do without node-2",
            "replacing node-2",
            "started node-2 in a new container",
            "node-3 gets slots 0-5460",
        ],
        [],
    )


def test_warnings_are_shown_and_errors_and_unknown_output_are_held_back():
    assert shown(
        said("warning", "replicas is 0"),
        said("error", "port is already allocated", urn=urn(CONTAINER, "node-1")),
        said("error", "RuntimeError: [redis-topologies] no replica is in sync", urn=urn(GATE, "node-2-gate")),
        said("info#err", "a provider wrote this to stderr"),
        {"summaryEvent": {"result": "failed", "resourceChanges": {"same": 9}}},
        end="panic: no newline",
    ) == (
        [],
        [
            "warning: replicas is 0",
            Complaint("port is already allocated", "node-1"),
            Complaint("no replica is in sync"),
            Complaint("a provider wrote this to stderr"),
            Complaint("panic: no newline"),
        ],
    )


def test_an_event_that_was_cut_off_is_not_shown():
    assert shown(end=json.dumps(said("debug", PASSWORD))[:-9]) == ([], [])


def test_a_line_is_shown_while_pulumi_runs():
    seen = threading.Event()
    with shown_progress(lambda _line: seen.set(), print, print) as file:
        print(json.dumps(said("info", "all nodes meet")), file=file, flush=True)
        assert seen.wait(60)


@pytest.mark.parametrize(
    ("options", "is_asked"),
    [
        ("", False),
        ("--yes --refresh --parallel 2", False),
        ("--diff", True),
        ("--show-sames", True),
        ("-v=3", True),
        ("-j", True),
    ],
)
def test_options_of_pulumi_s_display_ask_for_it(options, is_asked):
    assert asks_for_pulumi_output(options.split()) is is_asked
