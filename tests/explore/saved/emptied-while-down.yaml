# After `down`, `up` took the blank volumes for those of a new stack, and said nothing of the backup.
settings: {topology: standalone, backups: on}
steps:
- run down-and-up, then wipe everything at 1
