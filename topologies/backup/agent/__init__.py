"""The daemon of a stack that makes, verifies and prunes backups by schedule, and what others read of its work."""
