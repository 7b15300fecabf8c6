"""Names of the containers and volumes of a stack's backups, and where containers mount them. The volumes outlive the stack."""

from pathlib import Path

from topologies.spec.fields.backup import BackupSettings

LABEL = "redis-topologies.backup"
"""Label on all backup containers and volumes; its value is the stack's name."""
HOME = Path("/backup")
KEPT = "/kept"
"""Where the keeper mounts its volumes, each under its name."""
LOCAL = "/repository"
FILES = Path("/files")
"""Where a job mounts the volume on which it writes files for scratch servers."""
FOREIGN_FILE_CAPABILITIES = ("CHOWN", "DAC_OVERRIDE", "FOWNER")
"""Capabilities that root needs to write among another user's files, on a server's volume or in a host folder."""


def agent_container(stack: str) -> str:
    return f"redis-{stack}-backup-agent"


def keeper_container(stack: str) -> str:
    return f"redis-{stack}-backup-keeper"


def file_server_container(stack: str) -> str:
    return f"redis-{stack}-file-server"


def home_volume(stack: str) -> str:
    """The volume with the repository password and the job status."""
    return f"redis-{stack}-backup"


def archive_volume(stack: str) -> str:
    """The volume that buffers append-only files until they are uploaded."""
    return f"redis-{stack}-archive"


def repository_volume(stack: str) -> str:
    """The default repository volume."""
    return f"redis-{stack}-repository"


def repository_mount(stack: str, settings: BackupSettings) -> str | None:
    """The volume or folder that is mounted as the repository; None for a remote one."""
    if settings.is_remote:
        return None
    return settings.repository if settings.is_folder else repository_volume(stack)
