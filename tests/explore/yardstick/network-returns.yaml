# Release 0.5.0: writes resumed 25 s after the network, and status was ok meanwhile.
# Scenario 4 of seed 1 with only: spec=init-sentinel accident=cut target=everything timing=after,before
settings: {spec: init-sentinel, topology: sentinel, replicas: 2, lag-limit: on, endpoint: on}
steps:
- cut everything
- wait long
- return in-order
- run replay, then sighup at 1
- run replay
