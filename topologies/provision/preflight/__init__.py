"""Compares a plan with what exists, and refuses it before any resource is registered."""
