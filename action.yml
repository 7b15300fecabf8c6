name: Redis sandbox
description: Verifies a throwaway Redis or Valkey topology, or runs a command against one, optionally through a fault.
branding: {icon: database, color: red}
inputs:
  run:
    description: >-
      The bash script to run. It gets REDIS_URL and related variables, and its exit code is that of the step.
      Without it, the step verifies the spec.
    default: ""
  spec:
    description: A spec file, or standalone, replication, sentinel or cluster.
    default: standalone
  set:
    description: Overrides of the spec, one PATH=VALUE on each line.
    default: ""
  drills:
    description: Without run, the drills or drill files that follow the checks, separated by spaces, such as crash-primary.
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
    # actions/setup-python would not do: in a job with `container:`, its Python is not where it was built for.
    - name: Look for the job's own Python
      id: python
      shell: bash
      run: |
        if python3 -I -c 'import ensurepip, ssl, sys, venv; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
          echo found=true >> "$GITHUB_OUTPUT"
        fi
    - name: Install uv, which provides a Python
      id: uv
      if: steps.python.outputs.found != 'true'
      uses: astral-sh/setup-uv@v7
      with: {enable-cache: "false", ignore-empty-workdir: "true"}
    - name: Install redis-topologies
      id: install
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:
        SANDBOX_UV: ${{ steps.uv.outputs.uv-path }}
        SANDBOX_SPEC: ${{ inputs.spec }}
      run: |
        python=(python3)
        if [ -n "$SANDBOX_UV" ]; then
          export UV_PYTHON_INSTALL_DIR="$RUNNER_TEMP/redis-topologies-python"
          python=("$SANDBOX_UV" run --no-project --no-config --python 3.15 --python-preference only-managed python)
        fi
        venv="$RUNNER_TEMP/redis-topologies"
        if [ ! -x "$venv/bin/redis-topologies" ]; then
          "${python[@]}" -I -m venv "$venv"
        fi
        "$venv/bin/pip" install --quiet --disable-pip-version-check "$GITHUB_ACTION_PATH"
        echo "version=$("$venv/bin/redis-topologies" --version | tr ' ' -)" >> "$GITHUB_OUTPUT"
        # hashFiles() would throw on a path with . or .. in it. A file that is missing does not count.
        files=$({
          cat -- "$SANDBOX_SPEC" "$GITHUB_WORKSPACE"/.github/workflows/* || true
          "$venv/bin/redis-topologies" plan --merged -- "$SANDBOX_SPEC" || true  # its base may name the engine
        } 2>/dev/null | sha256sum)
        echo "files=${files%% *}" >> "$GITHUB_OUTPUT"
    - name: Cache the images that are built
      uses: actions/cache@v5
      with:
        path: ${{ runner.temp }}/redis-topologies-images
        key: >-
          ${{ steps.install.outputs.version }}-${{ runner.arch }}-${{ github.job }}-${{ inputs.fault }}-${{
          steps.install.outputs.files }}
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
          case $SANDBOX_SPEC in standalone | replication | sentinel | cluster)
            echo "topology: $SANDBOX_SPEC" > "$RUNNER_TEMP/$SANDBOX_SPEC.yaml"
            SANDBOX_SPEC="$RUNNER_TEMP/$SANDBOX_SPEC.yaml"
          esac
          exec "$program" verify "$SANDBOX_SPEC" "${options[@]}" "--report=$SANDBOX_REPORT"
        fi
        exec "$program" run "$SANDBOX_SPEC" "${options[@]}" -- bash --noprofile --norc -eo pipefail -c "$SANDBOX_RUN"
