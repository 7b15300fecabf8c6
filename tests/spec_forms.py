"""Every field of a spec with each form of its value, derived from the JSON schema so that no new field is left out."""

import copy
import functools

import certifi

from topologies.errors import InvalidInput
from topologies.plan.addresses import addressing_of
from topologies.plan.nodes import make_plan
from topologies.spec.engine_candidates import as_new_stack
from topologies.spec.fields.stack import Spec
from topologies.spec.load import spec_from_data

SCHEMA = Spec.model_json_schema()
HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
WEB_ADDRESS = ["https://hooks.example/1"]
SIZES = ["300mb", "1.5gb"]
EXAMPLES = {
    "engine.version": ["7.4"],
    "engine.image": ["redis-topologies/node:redis-8.0"],
    "engine.user": ["999", "999:999"],
    "engine.modules": [["/own.so"], "none"],
    "shards": [4],
    "memory.maxmemory": SIZES,
    "memory.client_buffers": ["16mb", "16.5mb"],
    "memory.pubsub_buffer": ["16mb", "16.5mb"],
    "persistence.rdb.save": [[[60, 1]]],
    "replication.backlog": ["16mb", "16.5mb"],
    "replication.replica_buffer": SIZES,
    "sentinel.service": ["other"],
    "network.subnet": ["10.77.0.0/24"],
    "network.address": ["127.0.0.2"],
    "network.port_base": [30000],
    "network.announce": ["localhost"],
    "endpoint.name": ["cache"],
    "hosts": [HOSTS | {"d": {"docker": "ssh://d", "address": "10.0.0.4"}}],
    "tls.ca": ["/etc/ca"],
    "rotation.passwords": ["30d"],
    "rotation.certificates": ["30d"],
    "rotation.ca": ["365d"],
    "rotation.grace": ["90m"],
    "limits.files": [20000],
    "limits.clients": [20000],
    "data.folder": ["/srv/redis"],
    "data.adopt_owner": ["0123456789ab"],
    "objectives.unavailable": [{"crash": 60.5}],
    "objectives.lost": [{"crash": 1.5}],
    "backup.schedule": ["0 4 * * *"],
    "backup.time_zone": ["Europe/Berlin"],
    "backup.rehearsal": ["0 5 * * *"],
    "backup.repository": ["/srv/backups"],
    "backup.ca": [certifi.where()],
    "backup.rate_limit": SIZES,
    "monitoring.webhook": WEB_ADDRESS,
    "monitoring.slack": WEB_ADDRESS,
    "monitoring.teams": WEB_ADDRESS,
    "monitoring.discord": WEB_ADDRESS,
    "monitoring.heartbeat": WEB_ADDRESS,
    "monitoring.email.to": ["to@shop.example"],
    "monitoring.email.sender": ["sender@shop.example"],
    "monitoring.email.server": ["other.example:25"],
    "monitoring.email.username": ["other"],
    "monitoring.email.password": ["other"],
    "monitoring.email.ca": ["/etc/ca.pem"],
    "monitoring.pagerduty.routing_key": ["other"],
    "monitoring.pagerduty.url": WEB_ADDRESS,
    "monitoring.telegram.bot_token": ["2:other"],
    "monitoring.telegram.api_url": WEB_ADDRESS,
    "monitoring.alertmanager": [{"route": {"receiver": "team"}, "receivers": [{"name": "team"}]}],
    "restore_from.stack": ["other"],
    "restore_from.backup": ["20260101T000000Z"],
    "restore_from.repository": ["/srv/backups"],
    "standby_of.stack": ["other"],
    "standby_of.addresses": [["10.1.0.1:6379"]],
    "standby_of.ca_file": ["/etc/ca.pem"],
    "standby_of.password_file": ["/etc/password"],
    "standby_of.outputs": ["/etc/outputs.json"],
    "labels": [{"team": "shop"}, {"team": "", "watched": True, "tier": 1}],
    "users": [{"reader": "+@read ~*"}],
    "app_commands": [["CONFIG GET"], "FLUSHALL"],
    "passwords": [{"app": {"env": "SHOP_PASSWORD"}}],
    "parameters": [{"hz": 20}],
}
"""Values that the schema cannot give. Every text, list and mapping needs one."""


def _leaves(node, path):
    if "$ref" in node:
        yield from _leaves(SCHEMA["$defs"][node["$ref"].rpartition("/")[2]], path)
    elif "anyOf" in node:
        for choice in node["anyOf"]:
            yield from _leaves(choice, path)
    elif "properties" in node:
        for name, child in node["properties"].items():
            yield from _leaves(child, (*path, name))
    else:
        yield ".".join(path), node


def _numbers(node):
    """Both bounds, whole numbers, and fractions of one and two digits."""
    bounds = [node[name] for name in ("minimum", "maximum") if name in node]
    if node["type"] == "integer":
        return [*bounds, node.get("minimum", 0) + 1]
    return [*bounds, 1, 2.0, 1.5, 0.09]


def _forms(path, node):
    if "enum" in node or "const" in node:
        return node.get("enum") or [node["const"]]
    if node["type"] == "null":
        return [None]
    if node["type"] == "boolean":
        return [True, False]
    if node["type"] in ("integer", "number"):
        return [*_numbers(node), *EXAMPLES.get(path, ())]
    assert path in EXAMPLES, f"add a value for the new field {path} to EXAMPLES"
    return [{"string": "", "array": [], "object": {}}[node["type"]], *EXAMPLES[path]]


@functools.cache
def forms_by_field():
    """The values to try, by the path of each field. A section that may be absent has the form None."""
    forms = {}
    for path, node in _leaves(SCHEMA, ()):
        known = forms.setdefault(path, [])
        known += [form for form in _forms(path, node) if repr(form) not in map(repr, known)]
    return forms


def with_value(fields, path, value):
    changed = copy.deepcopy(fields)
    *sections, name = path.split(".")
    section = changed
    for key in sections:
        section = section.setdefault(key, {})
    section[name] = value
    return changed


def plan_of(fields):
    """The plan of a spec as a user would write it; None if the checks of specs refuse it."""
    try:
        spec = as_new_stack(spec_from_data(fields, "the spec", "shop"))
    except InvalidInput:
        return None
    return make_plan(spec, "shop", addressing_of(spec, 7), "0123456789ab")
