"""The command `benchmark`: its load, its result, and the comparison of two results."""
