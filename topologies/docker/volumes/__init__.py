"""Reads and writes the files on volumes, also while their nodes are stopped."""
