"""Finds a deployed stack, and holds what is stored about it: inventory, settings, owner and locks."""
