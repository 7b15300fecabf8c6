# Status advised a planned promotion while nodes hung. Its refusal named only the way that gives up data.
# Shortened from scenario 189 of seed 11.
settings: {topology: sentinel, replicas: 2, tls: on, standby: on, traffic: off}
steps:
- run force-promote
- hang side
- wait
