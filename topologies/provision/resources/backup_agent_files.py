"""Files, address and commands of the backup agent, and of the file servers that it may need. Pure."""

import base64
import json
from collections.abc import Mapping

from topologies.backup.docker_objects import agent_container
from topologies.backup.point_in_time.file_server import PASSWORD
from topologies.backup.stack_backups import StackBackups
from topologies.docker.containers.container_code import bootstrap, pack
from topologies.plan import outputs
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import Plan
from topologies.spec.ports_and_subnets import AGENT_OCTET
from topologies.stack.inventory import Access, Credentials, Inventory

FOLDER = "backup"
AGENT = "topologies.backup.agent.main"
COMMAND = bootstrap(AGENT, f"pathlib.Path('{CONFIG}/{FOLDER}/code.b64').read_text()")
FILE_SERVER = "topologies.backup.point_in_time.file_server"
SERVE_FILES = bootstrap(FILE_SERVER, f"pathlib.Path('{CONFIG}/{FOLDER}/files.b64').read_text()")
HEALTH = ("CMD-SHELL", "find /tmp/alive -mmin -60 | grep -q .")  # inside the container; a backup may take a while


def container_name(plan: Plan) -> str:
    return agent_container(plan.stack)


def address(plan: Plan) -> str:
    return f"{plan.subnet.rpartition('.')[0]}.{AGENT_OCTET}"


def file_server_code() -> str:
    return base64.b64encode(pack(FILE_SERVER)).decode()


def file_server_files(passwords: Mapping[str, str]) -> dict[str, str]:
    """Files for the servers that give the agent the files of nodes on other machines."""
    return {f"{FOLDER}/files.b64": file_server_code(), PASSWORD: passwords["backup"]}


def agent_files(plan: Plan, passwords: Mapping[str, str], ca: str = "") -> dict[str, str]:
    """Files for the agent by path below the configuration volume."""
    inventory = Inventory.model_validate(outputs.inventory(plan, "", plan.spec.engine.version, ca))
    backups = StackBackups(plan.stack, plan.spec.backup, Access(inventory=inventory, credentials=Credentials.of(dict(passwords))))
    return {
        f"{FOLDER}/request.json": json.dumps(backups.setup().model_dump(mode="json"), sort_keys=True),
        f"{FOLDER}/code.b64": base64.b64encode(pack(AGENT)).decode(),
    }
