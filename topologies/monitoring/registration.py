"""What the monitoring container has to know of a stack, with secrets. Pure."""

import json
from collections.abc import Mapping
from typing import Any

from topologies.docker.engine.docker_context import container_proxies
from topologies.monitoring.alerts import rules
from topologies.monitoring.image import AUTHORITY_NOTICE, ELSEWHERE
from topologies.monitoring.networking import MACHINE
from topologies.monitoring.receivers import receiver_block
from topologies.monitoring.targets import USER, backup_targets, diagnosis_targets, disk_targets, endpoint_targets, scrape_targets
from topologies.operations.rotation.authority import authority_term
from topologies.spec.fields.monitoring import MonitoringSettings
from topologies.stack.inventory import Inventory


def registration(outputs: Mapping[str, Any], passwords: Mapping[str, str], settings: MonitoringSettings) -> str:
    """The file of a stack that `agent.py` reads, from the stack's inventory."""
    inventory = Inventory.model_validate(outputs)
    content = {
        "targets": scrape_targets(inventory),
        "endpoints": endpoint_targets(inventory),
        "backups": backup_targets(inventory),
        "disks": disk_targets(inventory),
        "diagnosis": diagnosis_targets(inventory),
        "inventory": inventory.model_dump(mode="json", exclude={"logins"}),
        "info": {"topology": inventory.topology, "engine": f"{inventory.engine.name} {inventory.engine.version}"},
        "password": passwords[USER],
        ELSEWHERE: inventory.is_on_hosts,
        "ca": inventory.ca,
        **({AUTHORITY_NOTICE: 0 if term.has_successor else round(term.notice)} if (term := authority_term(inventory)) else {}),
        "rules": rules(inventory),
        "receivers": receiver_block(settings),
        "heartbeat": settings.heartbeat and settings.heartbeat.get_secret_value(),
    }
    proxy = container_proxies()
    if proxy and (content["receivers"] or content["heartbeat"]):
        content["proxy"] = {**proxy, "no_proxy": f"{proxy['no_proxy']},{MACHINE}"}
    return json.dumps(content, sort_keys=True)
