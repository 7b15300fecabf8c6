# status was ok although a move had stopped, which had left a parameter changed and blocked the next reshard.
# Scenario 380 of seed 11.
settings: {spec: modules, topology: cluster, tls: on}
steps:
- run empty-shard, then kill majority at 2
- return in-reverse
