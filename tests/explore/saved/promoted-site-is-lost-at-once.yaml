# The standby advised its own `up` again and again, although the other site had no primary.
settings: {topology: standalone, tls: on, standby: on}
steps:
- run promote, then wipe standby at 1
- remove standby
