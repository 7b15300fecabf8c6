name: shop
description: A Redis cluster and an application that uses it
runtime:
  name: python
  options:
    toolchain: pip
    virtualenv: .venv
