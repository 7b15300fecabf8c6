"""Restores and rehearsals, directed from the user's machine."""
