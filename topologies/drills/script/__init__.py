"""Drills that a Python program conducts: the block in which the load runs, and the faults that it can inject into a stack."""
