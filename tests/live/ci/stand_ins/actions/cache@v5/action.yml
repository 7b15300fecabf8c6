description: Stands in for the cache, and shows its key.
inputs: {path: {}, key: {}, restore-keys: {}}
runs:
  using: composite
  steps:
    - {shell: bash, env: {KEY: "${{ inputs.key }}"}, run: 'echo "cache key: $KEY"'}
