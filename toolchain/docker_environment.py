"""Prints shell commands that give plain `pulumi` the Docker engine and the proxy exemptions that our own commands use."""

import os
import shlex

from topologies.docker.engine.docker_context import DEFAULT_ADDRESS, use_docker_context


def main() -> None:
    before = dict(os.environ)
    use_docker_context()
    if "DOCKER_CONTEXT" not in before:  # the default engine needs no variable, which would override a later `docker context use`
        before["DOCKER_HOST"] = before.get("DOCKER_HOST") or DEFAULT_ADDRESS
    for name in before.keys() - os.environ.keys():
        print(f"unset {name}")
    for name, value in os.environ.items() - before.items():
        print(f"export {name}={shlex.quote(value)}")


if __name__ == "__main__":
    main()
