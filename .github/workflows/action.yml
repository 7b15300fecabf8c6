name: action
on:
  push:
    branches: [main]
  pull_request:
    paths: [action.yml, "topologies/testing/**", "topologies/throwaway/**", topologies/commands/run.py]
permissions:
  contents: read
jobs:
  sandbox:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
      - uses: ./
        with:
          spec: configs/cluster.yaml
          fault: crash-primary
          after: 1
          run: |
            sleep 15
            printf 'AUTH %s %s\r\nCLUSTER INFO\r\nQUIT\r\n' "$REDIS_USERNAME" "$REDIS_PASSWORD" |
              nc "$REDIS_HOST" "$REDIS_PORT" | grep cluster_state:ok
