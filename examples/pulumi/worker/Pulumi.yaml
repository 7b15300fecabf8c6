name: worker
description: An application that uses the cluster of another Pulumi project
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv
