# A site with point-in-time recovery was never ok while it was the standby.
# Shortened from scenario 118 of seed 11.
settings: {topology: standalone, tls: on, backups: archive, standby: on}
steps:
- run promote
