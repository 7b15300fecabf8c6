# The start parameter kept its value, and the append-only file stayed.
# Shortened from scenarios 13 and 35 of seed 11.
settings: {topology: standalone, persistence: rdb, undo: on}
steps:
- run restart-nodes
- run turn-on-aof
