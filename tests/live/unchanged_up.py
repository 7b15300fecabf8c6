"""A few specs that together carry each form of each field that reaches a container, and the check that `up` keeps them."""

import functools
import os

from tests.existing import descriptions
from tests.live.harness import engine
from tests.spec_forms import forms_by_field, plan_of, with_value
from topologies.docker.containers.container_description import api_config
from topologies.spec.host_names import LOCAL_HOST

BASE = {"topology": "replication", "replicas": 1, "endpoint": {}, "backup": {"schedule": "0 3 1 1 *"}}
RUNNABLE = {
    "limits.cpus": [1, 0.09, 1.5, float(os.cpu_count())],  # at 0.01 a node takes minutes to start
    "limits.files": [1024, 15000],  # many engines do not allow the maximum of these two
    "limits.processes": [8000, 256],  # the minimum is for all containers of one user, so it is not in the first spec
    "network.port_base": [30000],  # the lowest ports are likely to be taken
    "engine.name": [],  # an image reaches a container as its id
    "engine.version": [],
    "engine.modules": [],  # they reach it as a label
    "backup.repository": [],  # a folder that exists; `test_unchanged_up.py` adds one
}
"""The forms that take the place of the schema's, where a test machine cannot run those."""


def _requests(fields):
    plan = plan_of(fields)
    return plan and {description.name: api_config(description) for description in descriptions(plan, LOCAL_HOST)}


def reaching_forms():
    """Each field and form that gives an existing container settings which no earlier form has given it."""
    base = _requests(BASE)
    seen = [base]
    for path, forms in forms_by_field().items():
        for form in RUNNABLE.get(path, forms):
            requests = _requests(with_value(BASE, path, form))
            if requests and requests.keys() == base.keys() and requests not in seen:
                seen.append(requests)
                yield path, form


@functools.cache
def carrying_specs():
    """Put each of those forms into the first spec that lacks its field and stays valid with it."""
    specs, fields_of = [], []
    for path, form in reaching_forms():
        for number, spec in enumerate(specs):
            if path not in fields_of[number] and plan_of(with_value(spec, path, form)):
                specs[number] = with_value(spec, path, form)
                fields_of[number].add(path)
                break
        else:
            specs.append(with_value(BASE, path, form))
            fields_of.append({path})
    return specs


def docker_objects(stack):
    """What tells the stack's containers, network and volumes from replaced or restarted ones."""
    containers = {found.name: (found.id, found.attrs["State"]["StartedAt"]) for found in stack.containers()}
    network = engine().api.inspect_network(f"redis-{stack.name}")["Id"]
    return {**containers, "volumes": stack.volumes(), "network": network}


def assert_up_replaces_nothing(stack):
    before = docker_objects(stack)
    unchanged = ("--expect-no-changes", "--diff", "--suppress-outputs")  # the long inventory would hide the difference
    stack.up(*unchanged).ok()
    stack.pulumi("refresh", "--yes", "--skip-preview", "--stack", stack.name).ok()
    stack.up(*unchanged).ok()
    assert docker_objects(stack) == before
