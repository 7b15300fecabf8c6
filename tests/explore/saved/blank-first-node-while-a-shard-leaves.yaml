# `up` asked the blank node for the journal of moves, and refused for good, although only `up` could repair that node.
# Shortened from scenario 196 of seed 11.
settings: {topology: cluster, replicas: 1}
steps:
- run remove-shard, then stop shard at 3
- wipe replica
- return in-reverse
