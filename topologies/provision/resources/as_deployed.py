"""Reads the deployed spec and settings, which commands other than `up` deploy again; see `stack/pending_edits.py`."""

import json

from topologies.errors import CheckFailed
from topologies.provision.resources.running_program import running_home
from topologies.remedies import Remedy
from topologies.security.rotation_phases import config_key
from topologies.spec.fields.monitoring import MonitoringSettings
from topologies.spec.fields.stack import Spec
from topologies.stack.deployed_settings import Settings, of_credentials
from topologies.stack.deployed_spec import deployed_spec, own_changes
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.state_file import revealed
from topologies.stack.state_resources import inputs_of, own_resources

MONITORING_TYPE = "pulumi-python:dynamic/redis:Monitoring"


def spec_as_deployed(stack: str) -> Spec | None:
    """The deployed spec with the running command's changes. None in `up` and for a stack that is down."""
    changes = own_changes(stack)
    return None if changes is None else deployed_spec(running_home().export(), stack, changes)


def settings_as_deployed(stack: str, local: Settings) -> dict[str, str]:
    """The deployed settings, except that those changed by the running command come from `local`."""
    home, own = running_home(), {config_key(stack), *(own_changes(stack) or ())}
    deployed = of_credentials(home, inputs_of(own_resources(home.export(), stack), CREDENTIALS_TYPE))
    others = {name: value for name, value in (deployed.values if deployed else local).items() if name not in own}
    return others | {name: value for name, value in local.items() if name in own}


def receivers_as_deployed(stack: str) -> MonitoringSettings:
    """Read the deployed alert receivers from the registration, because the deployed spec masks secrets. Raises CheckFailed."""
    inputs = revealed(inputs_of(own_resources(running_home().state, stack), MONITORING_TYPE))
    if not inputs:
        raise CheckFailed(f"the last `up` of stack {stack} did not finish", Remedy.UP(stack, then="this command again"))
    registered = json.loads(inputs["registration"])
    return MonitoringSettings.model_validate({"alertmanager": registered["receivers"], "heartbeat": registered.get("heartbeat")})
