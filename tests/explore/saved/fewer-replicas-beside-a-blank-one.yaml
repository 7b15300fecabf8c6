# `up` refused to remove a replica because the other one was blank, and only `up` could repair that one.
settings: {topology: cluster, replicas: 2}
steps:
- wipe replica
- run remove-replica
