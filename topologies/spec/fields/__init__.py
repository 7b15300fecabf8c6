"""The fields of a spec and their defaults, one file for each section."""
