"""The shell scripts that run inside the nodes, and the recorded parameters and commands of each engine version."""
