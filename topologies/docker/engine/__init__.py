"""Finds a Docker engine, connects to it, and reads what it and its machine have."""
