"""Measures how a healthy stack performs: `advise` samples it and recommends settings, and `benchmark` puts load on it."""
