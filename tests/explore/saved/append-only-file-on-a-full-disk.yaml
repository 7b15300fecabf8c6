# The server retried its first rewrite without end, and `up` waited for that.
settings: {topology: standalone, persistence: rdb}
steps:
- fill-disk primary
- run turn-on-aof
