"""What the toolkit knows about the modules of a server. Every copier, the digest and the ACL rules ask here.

`known.py` has the facts about each module, `values.lua` reads keys whose DUMP cannot be compared, `time_series.py` handles keys
that belong together, and `search.py` the state outside the keys.
"""
