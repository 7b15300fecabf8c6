"""Faults are injected, prove their effect, and are healed. `table.py` has all of them.

`heal.py` finds and undoes what a killed drill left.
"""
