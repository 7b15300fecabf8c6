# Copy to .github/workflows/redis.yml. Name your spec, and the drills that matter to you.
name: Redis topology
on:
  pull_request:
    paths: [shop.yaml]
permissions:
  contents: read
jobs:
  verify:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    env:
      REDIS_TOPOLOGIES_STRICT: "1"
    steps:
      - uses: actions/checkout@v6
      - uses: OWNER/redis-topologies@main
        with:
          spec: shop.yaml
          drills: crash-primary
          report: reports
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with: {name: redis-topology, path: reports}
      - uses: mikepenz/action-junit-report@v6
        if: ${{ !cancelled() }}
        with: {report_paths: "reports/*/junit.xml", require_tests: true, fail_on_failure: true, annotate_only: true}
