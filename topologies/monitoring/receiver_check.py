"""Has Alertmanager try the receivers of a stack before it gets them: it would refuse those of all stacks for one mistake."""

import json
import subprocess

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, run_command
from topologies.errors import InvalidInput, ToolkitError
from topologies.monitoring import image
from topologies.monitoring.container_config import alertmanager_config
from topologies.monitoring.receivers import Block, redact, split

REFUSED = 65
TIMEOUT_SECONDS = 120
TRIAL = f"""\
cd /tmp && cat > receivers
amtool check-config receivers 2>/dev/null || exit {REFUSED}
mkfifo log
prometheus-alertmanager --config.file=receivers --storage.path=data --cluster.listen-address= 2>log &
found=$(grep -m 1 -e 'Listening on' -e 'level=ERROR' log)
case $found in *'Listening on'*) ;; *) printf 'FAILED: %s\\n' "${{found#* err=}}"; exit {REFUSED} ;; esac"""
"""`amtool` checks the syntax. Only a start shows, for example, that a certificate cannot be read. There is no network."""


def require_valid_receivers(stack: str, block: Block, heartbeat: str | None = None) -> None:
    """Raises InvalidInput with Alertmanager's reason."""
    receivers = list(split(stack, block, heartbeat))
    if not receivers:
        return
    labels = owned_objects.labels("receiver-check", stack)
    command = run_command(ContainerDescription(image=image.IMAGE, command=["sh", "-c", TRIAL], labels=labels))
    config = json.dumps(alertmanager_config(receivers), ensure_ascii=False)
    trial = subprocess.run(command, input=config, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECONDS, check=False)
    if trial.returncode == REFUSED:
        reason = redact(" ".join(trial.stdout.rpartition("FAILED:")[2].split()), [receiver.settings for receiver in receivers])
        raise InvalidInput(
            f"Alertmanager refuses the receivers of stack {stack}: {reason}; correct the section `monitoring` of the spec"
        )
    if trial.returncode:
        raise ToolkitError(f"the receivers of stack {stack} cannot be checked: {trial.stderr.strip()}")
