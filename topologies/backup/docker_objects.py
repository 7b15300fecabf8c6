"""Names of the containers and volumes of a stack's backups, and where containers mount them. The volumes outlive the stack."""

from pathlib import Path

from topologies.spec.fields.backup import BackupSettings

LABEL = "redis-topologies.backup"
"""On all of them; its value is the name of the stack."""
HOME = Path("/backup")
LOCAL = "/repository"
FILES = Path("/files")
"""In a job that writes files for scratch servers: the volume for them."""
FOREIGN_FILE_CAPABILITIES = ("CHOWN", "DAC_OVERRIDE", "FOWNER")
"""What root needs to write among another user's files: on the volume of a server, or in a folder of the Docker host."""


def agent_container(stack: str) -> str:
    return f"redis-{stack}-backup-agent"


def home_volume(stack: str) -> str:
    """The volume with the repository's password and the notes of jobs."""
    return f"redis-{stack}-backup"


def archive_volume(stack: str) -> str:
    """The volume with append-only files that wait for the repository."""
    return f"redis-{stack}-archive"


def repository_volume(stack: str) -> str:
    """The repository of a stack that names none."""
    return f"redis-{stack}-repository"


def repository_mount(stack: str, settings: BackupSettings) -> str | None:
    """The volume or folder that is mounted as the repository; None for a remote one."""
    if settings.is_remote:
        return None
    return settings.repository if settings.is_folder else repository_volume(stack)
