# The advised `up --accept-loss` was refused, because the stored change could not move slots while some had no owner.
settings: {topology: cluster}
steps:
- wipe primary
- wait
- run remove-shard
