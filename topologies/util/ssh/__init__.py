"""Reaches Docker engines over SSH with one login per host, which a command shares with all its children.

docs/decisions/ssh.md has the design. The multiplexer and the wrapper of `ssh` start often, so this package uses the standard
library alone.
"""
