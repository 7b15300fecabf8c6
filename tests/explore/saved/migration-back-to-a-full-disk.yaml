# The full disk of a server ended the command with 30, and with nothing but the server's own words.
# Shortened from scenario 235 of seed 11.
settings: {topology: replication, replicas: 1}
steps:
- run migrate-and-back, then fill-disk primary at 3
