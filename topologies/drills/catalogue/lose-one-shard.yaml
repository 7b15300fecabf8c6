title: One shard lost
description: A backup is made under load; then every node of one shard is removed with its data, and that shard alone restored.
topologies: [replication, sentinel, cluster]
fault: {do: lose-data, target: shard}
alerts: []   # the restore follows at once, and raises no alert
steady_seconds: 3
notes:
  - The other shards of a cluster go on and keep what they have, which is newer than the backup.
