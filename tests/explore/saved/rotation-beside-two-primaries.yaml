# The rotation stopped halfway and said that nothing was changed.
# Shortened from scenario 94 of seed 11.
settings: {topology: sentinel, replicas: 2, lag-limit: on}
steps:
- deafen primary
- wait
- run rotate
- return in-reverse
