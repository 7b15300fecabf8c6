description: Stands in for the upload, and copies the files to the test.
inputs: {name: {}, path: {}}
runs:
  using: composite
  steps:
    - {shell: bash, env: {FOLDER: "${{ inputs.path }}"}, run: 'cp -R "$FOLDER" /artifacts/; chmod -R a+rwX /artifacts'}
