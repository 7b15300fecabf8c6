"""Injects faults into a stack under load, and judges what its clients saw; see docs/guide/drills.md."""
