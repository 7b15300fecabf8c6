description: Stands in for the installation of uv, and names the one that the test has provided.
inputs: {enable-cache: {}, ignore-empty-workdir: {}}
outputs:
  uv-path: {value: "${{ steps.uv.outputs.path }}"}
runs:
  using: composite
  steps:
    - {id: uv, shell: bash, run: 'echo path=/shared/uv >> "$GITHUB_OUTPUT"'}
