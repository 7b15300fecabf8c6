description: Stands in for the publication of JUnit files, and fails like it if they are required and missing.
inputs: {report_paths: {}, require_tests: {default: "false"}, fail_on_failure: {}, annotate_only: {}}
runs:
  using: composite
  steps:
    - shell: bash
      env: {PATTERN: "${{ inputs.report_paths }}", IS_REQUIRED: "${{ inputs.require_tests }}"}
      run: compgen -G "$PATTERN" || [ "$IS_REQUIRED" != true ]
