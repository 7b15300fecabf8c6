# Copy to .github/workflows/redis.yml, with check.sh next to your Pulumi program. Set PROJECT, and the drills that matter to you.
name: Redis topology
on:
  pull_request:
    paths: ["infrastructure/**"]
permissions:
  contents: read
  pull-requests: write
concurrency: {group: "redis-${{ github.ref }}", cancel-in-progress: true}
jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      PROJECT: infrastructure
      DRILLS: crash-primary switchover
      REDIS_TOPOLOGIES_IMAGE_CACHE: ~/.cache/redis-images
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0}
      - uses: actions/setup-python@v6
        with: {python-version: "3.15"}
      - uses: pulumi/actions@v7
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/redis-images
            ~/.pulumi/plugins
          key: redis-topologies-${{ runner.arch }}-${{ hashFiles(format('{0}/**', env.PROJECT)) }}
          restore-keys: redis-topologies-${{ runner.arch }}-
      - run: |
          python -m venv "$PROJECT/.venv"
          "$PROJECT/.venv/bin/pip" install --quiet --requirement "$PROJECT/requirements.txt"
          echo "$PWD/$PROJECT/.venv/bin" >> "$GITHUB_PATH"
      - run: |
          read -ra drills <<< "$DRILLS"
          bash "$PROJECT/check.sh" "$PROJECT" "origin/$GITHUB_BASE_REF" "${drills[@]}"
      - name: Show the preview
        if: ${{ !cancelled() }}
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.number }}
          FROM: ${{ github.event.pull_request.head.repo.full_name }}
        run: |
          [ -f reports/comment.md ] || exit 0
          cat reports/comment.md >> "$GITHUB_STEP_SUMMARY"
          if [ "$FROM" = "$GITHUB_REPOSITORY" ]; then  # the token of a pull request from a fork cannot write
            gh pr comment "$NUMBER" --edit-last --create-if-none --body-file reports/comment.md
          fi
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with: {name: drills, path: reports}
      - uses: mikepenz/action-junit-report@v6
        if: ${{ !cancelled() }}
        with: {report_paths: "reports/*/junit.xml", require_tests: true, fail_on_failure: true, annotate_only: true}
