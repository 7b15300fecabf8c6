# The former primary site came back empty and took writes, and its status was ok.
settings: {topology: replication, replicas: 1, persistence: none, tls: on, endpoint: on, standby: on}
steps:
- run promote
- remove standby
- wait
- return in-reverse
