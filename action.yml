name: Redis sandbox
description: Runs a command against a throwaway Redis or Valkey topology, optionally through a fault.
branding: {icon: database, color: red}
inputs:
  run:
    description: The bash script to run. It gets REDIS_URL and related variables, and its exit code is that of the step.
    required: true
  spec:
    description: A spec file, or standalone, replication, sentinel or cluster.
    default: standalone
  set:
    description: Overrides of the spec, one PATH=VALUE on each line.
    default: ""
  fault:
    description: >-
      What happens while the script runs: crash-primary, crash-process, crash-replica, hang-primary, isolate-primary,
      restart-primary, switchover, reshard or slow-link.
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
      shell: bash
      env:
        PYTHON: ${{ steps.python.outputs.python-path }}
      run: |
        "$PYTHON" -m venv "$RUNNER_TEMP/redis-topologies"
        "$RUNNER_TEMP/redis-topologies/bin/pip" install --quiet --disable-pip-version-check "$GITHUB_ACTION_PATH"
    - name: Run in a sandbox
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:  # inputs reach the shell as variables, never as its text
        SANDBOX_RUN: ${{ inputs.run }}
        SANDBOX_SPEC: ${{ inputs.spec }}
        SANDBOX_SET: ${{ inputs.set }}
        SANDBOX_FAULT: ${{ inputs.fault }}
        SANDBOX_AFTER: ${{ inputs.after }}
      run: |
        : "${SANDBOX_RUN:?the input run is required}"
        options=(${SANDBOX_FAULT:+"--fault=$SANDBOX_FAULT"} ${SANDBOX_AFTER:+"--after=$SANDBOX_AFTER"})
        while read -r setting; do
          [ -z "$setting" ] || options+=("--set=$setting")
        done <<< "$SANDBOX_SET"
        exec "$RUNNER_TEMP/redis-topologies/bin/redis-topologies" run "$SANDBOX_SPEC" "${options[@]}" -- \
          bash --noprofile --norc -eo pipefail -c "$SANDBOX_RUN"
