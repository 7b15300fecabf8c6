name: redis-topologies
description: Redis topologies as code, proven by drills
stackConfigDir: .stacks
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv
backend:
  # Where env.sh keeps the state, too. Without it Pulumi would use its cloud service; PULUMI_BACKEND_URL names another backend.
  url: file://~/.local/state/redis-topologies/pulumi?metadata=skip
