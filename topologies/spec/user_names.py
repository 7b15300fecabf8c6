"""Users that every stack has; `security/acl_rules.py` says what they may do."""

APPLICATION_USER = "app"
SERVICE_USERS = ("admin", "replication", "sentinel", "monitor", "backup")
"""Users of the toolkit itself. A stack that is closed for a restore lets in nobody else (also in topologies/node/role.sh)."""
DEFAULT_USER = "default"
"""The server's own user. It is off, or with `password_only_login` has the password and the rights of APPLICATION_USER."""
