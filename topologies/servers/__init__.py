"""Connections to Redis and Valkey servers, and their parsed replies."""
