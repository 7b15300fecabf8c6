"""Tells beforehand what an update does to the running nodes and to their clients. Read-only."""
