"""Reads the servers and containers of a stack into immutable values, and changes nothing."""
