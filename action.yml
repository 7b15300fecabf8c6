name: Redis sandbox
description: Verifies a throwaway Redis or Valkey topology, or runs a command against one, optionally through a fault.
branding: {icon: database, color: red}
inputs:
  run:
    description: >-
      The bash script to run. It gets REDIS_URL and related variables, and its exit code is that of the step.
      Without it, the step verifies the spec file.
    default: ""
  spec:
    description: A spec file, or standalone, replication, sentinel or cluster.
    default: standalone
  set:
    description: Overrides of the spec, one PATH=VALUE on each line.
    default: ""
  drills:
    description: Without run, the drills that follow the checks, separated by spaces, such as crash-primary switchover.
    default: ""
  report:
    description: Without run, the folder of the reports. The checks and each drill get a folder with junit.xml there.
    default: reports
  fault:
    description: >-
      What happens while the script runs: crash, crash-process, hang, isolate, slow-link, rolling-restart, switchover or reshard.
      A target may follow, as in crash-primary or crash-replica.
    default: ""
  after:
    description: Seconds until the fault. By default it comes once the script uses Redis, within 5 seconds.
    default: ""
  working-directory:
    description: Where the script runs, and where a relative spec file is.
    default: .
runs:
  using: composite
  steps:
    - id: python
      uses: actions/setup-python@v6
      with:
        python-version: "3.13"
        update-environment: false  # the script keeps the job's own Python
    - name: Install redis-topologies
      id: install
      shell: bash
      env:
        PYTHON: ${{ steps.python.outputs.python-path }}
      run: |
        "$PYTHON" -m venv "$RUNNER_TEMP/redis-topologies"
        "$RUNNER_TEMP/redis-topologies/bin/pip" install --quiet --disable-pip-version-check "$GITHUB_ACTION_PATH"
        echo "version=$("$RUNNER_TEMP/redis-topologies/bin/redis-topologies" --version | tr ' ' -)" >> "$GITHUB_OUTPUT"
    - name: Cache the images that are built
      uses: actions/cache@v5
      with:
        path: ${{ runner.temp }}/redis-topologies-images
        key: >-
          ${{ steps.install.outputs.version }}-${{ runner.arch }}-${{ github.job }}-${{ inputs.fault }}-${{
          hashFiles(format('{0}/{1}', inputs.working-directory, inputs.spec), '.github/workflows/*') }}
        restore-keys: ${{ steps.install.outputs.version }}-${{ runner.arch }}-
    - name: Verify, or run in a sandbox
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:  # inputs reach the shell as variables, never as its text
        SANDBOX_RUN: ${{ inputs.run }}
        SANDBOX_SPEC: ${{ inputs.spec }}
        SANDBOX_SET: ${{ inputs.set }}
        SANDBOX_DRILLS: ${{ inputs.drills }}
        SANDBOX_REPORT: ${{ inputs.report }}
        SANDBOX_FAULT: ${{ inputs.fault }}
        SANDBOX_AFTER: ${{ inputs.after }}
      run: |
        export REDIS_TOPOLOGIES_IMAGE_CACHE="$RUNNER_TEMP/redis-topologies-images"
        program="$RUNNER_TEMP/redis-topologies/bin/redis-topologies"
        options=(${SANDBOX_FAULT:+"--fault=$SANDBOX_FAULT"} ${SANDBOX_AFTER:+"--after=$SANDBOX_AFTER"})
        while read -r setting; do
          [ -z "$setting" ] || options+=("--set=$setting")
        done <<< "$SANDBOX_SET"
        for drill in $SANDBOX_DRILLS; do
          options+=("--drill=$drill")
        done
        if [ -z "$SANDBOX_RUN" ]; then
          exec "$program" verify "$SANDBOX_SPEC" "${options[@]}" "--report=$SANDBOX_REPORT"
        fi
        exec "$program" run "$SANDBOX_SPEC" "${options[@]}" -- bash --noprofile --norc -eo pipefail -c "$SANDBOX_RUN"
