"""Describes, runs, compares and removes the containers of nodes and helpers."""
