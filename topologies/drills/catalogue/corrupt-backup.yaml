title: Everything lost, and the newest backup damaged
description: As lose-everything, but a bit of the newest backup has flipped; it has to be refused, and the one before it brings the data back.
topologies: [standalone, replication, sentinel, cluster]
fault: {do: corrupt-backup, target: all}
alerts: []   # the restore follows at once, and raises no alert
hits: all
steady_seconds: 3
