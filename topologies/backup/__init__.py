"""Backups of whole stacks in a restic repository.

Whatever uses a repository runs in a container of the client image (`agent/`, `job/`, `repository/`), so the user's machine needs
neither restic nor a route to the nodes. `restore/` directs such jobs from the user's machine.
"""
