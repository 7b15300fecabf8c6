# Copy to .github/workflows/redis.yml, with check.sh next to your Pulumi program. Set PROJECT, and the drills that matter to you.
name: Redis topology
on:
  pull_request:
    paths: ["infrastructure/**"]
permissions:
  contents: read
  pull-requests: write
concurrency: redis-${{ github.ref }}
jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      PROJECT: infrastructure
      DRILLS: crash-primary switchover
    steps:
      - uses: actions/checkout@v6
        with: {fetch-depth: 0}
      - uses: actions/setup-python@v6
        with: {python-version: "3.13"}
      - uses: pulumi/actions@v7
      - run: |
          python -m venv "$PROJECT/.venv"
          "$PROJECT/.venv/bin/pip" install --quiet --requirement "$PROJECT/requirements.txt"
          echo "$PWD/$PROJECT/.venv/bin" >> "$GITHUB_PATH"
      - run: bash "$PROJECT/check.sh" "$PROJECT" "origin/$GITHUB_BASE_REF" $DRILLS
      - name: Comment with the preview
        if: always() && hashFiles('reports/comment.md') != ''
        run: gh pr comment ${{ github.event.number }} --edit-last --create-if-none --body-file reports/comment.md
        env: {GH_TOKEN: "${{ github.token }}"}
      - uses: actions/upload-artifact@v7
        if: always()
        with: {name: drills, path: reports}
      - uses: mikepenz/action-junit-report@v6
        if: always()
        with: {report_paths: "reports/*/junit.xml"}
