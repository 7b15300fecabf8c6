# `repair` took the keys at the target's successor for misplaced, and their source refused to take them back.
settings: {topology: cluster, replicas: 1, lag-limit: on}
steps:
- run reshard-slowly, then stop primary at 2
- wait
- return in-reverse
