title: Everything lost
description: A backup is made under load; then every node is removed with its data, made anew, and restored from the repository.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: lose-data, target: all}
alerts: []   # the restore follows at once, and raises no alert
hits: all
steady_seconds: 3
notes:
  - The limits are those of backup.objectives in the spec. Lost writes are those after the backup was asked for; that no earlier one is gone
    has a check of its own (before-cut).
  - Nodes made anew keep applications out until the restore is over, so nothing is acknowledged in between and lost by it.
