"""With `--continue-on-error`, Pulumi reports a failed resource to the program, which keeps running."""

import asyncio
import contextvars
from concurrent.futures import ThreadPoolExecutor

import pulumi
import pytest
from pulumi.runtime.mocks import MockMonitor
from pulumi.runtime.proto import resource_pb2

from tests.program.test_components import Recorder, args_of, plan_of
from topologies.provision.resources.topology import Topology


def ignore_unread_outputs(loop, context):
    """Every output of a skipped resource holds the RunError, and asyncio would log each unread one at garbage collection."""
    if not (isinstance(context.get("exception"), pulumi.RunError) and "never retrieved" in context["message"]):
        loop.default_exception_handler(context)


def update(monkeypatch, failing, skipped=False):
    """Update a running stack with one `failing` resource. Returns what was registered, and the connection."""
    answer, recorder, plan = MockMonitor.RegisterResource, Recorder(), plan_of("replication", replicas=2)

    def register(monitor, request):
        response = answer(monitor, request)
        if request.name == failing and skipped:  # as the engine answers: a success, with the outputs of a preview
            response.unknown = True
            response.object.Clear()
            response.object.MergeFrom(request.object)
        elif request.name == failing:
            response.result = resource_pb2.FAIL
        return response

    async def program():
        asyncio.get_running_loop().set_exception_handler(ignore_unread_outputs)
        pulumi.runtime.set_mocks(recorder, project="redis-topologies", stack="shop", preview=False)
        topology = Topology("shop", args_of(plan, [node.container for node in plan.nodes]))
        await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)
        return await asyncio.gather(topology.connection.future(), return_exceptions=True)

    monkeypatch.setattr(MockMonitor, "RegisterResource", register)
    with ThreadPoolExecutor(1) as thread:  # the SDK keeps a failure in its context, where other tests would find it
        (connection,) = thread.submit(contextvars.Context().run, asyncio.run, program()).result()
    return {resource.name for resource in recorder.resources}, connection


@pytest.mark.parametrize(("failing", "untouched"), [("node-1", "node-2"), ("files", "node-1"), ("credentials", "carrier")])
def test_nothing_is_replaced_after_a_failed_step(monkeypatch, failing, untouched):
    registered, connection = update(monkeypatch, failing)
    assert failing in registered
    assert untouched not in registered
    assert isinstance(connection, pulumi.RunError)


@pytest.mark.parametrize(("skipped", "untouched"), [("node-1", "node-2-gate"), ("files", "node-1-gate")])
def test_no_gate_opens_after_a_skipped_step(monkeypatch, skipped, untouched):
    registered, _connection = update(monkeypatch, skipped, skipped=True)
    assert skipped in registered
    assert untouched not in registered


@pytest.mark.parametrize("skipped", [False, True])
def test_a_stack_that_did_not_converge_publishes_no_connection(monkeypatch, skipped):
    assert isinstance(update(monkeypatch, "convergence", skipped)[1], pulumi.RunError)
