# The surviving node still listed the former owner of the lost slots, so it refused to take them.
settings: {topology: cluster}
steps:
- run empty-shard
- remove majority
