"""Replaces passwords and certificates of a running stack, without a moment in which an application cannot connect."""
