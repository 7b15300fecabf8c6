name: bare-pulumi
description: The containers of a cluster by a minimal Pulumi program, for comparison
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: ../../.venv
backend:
  url: file://~/.local/state/redis-topologies/pulumi
