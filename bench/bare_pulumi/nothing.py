"""A dynamic resource that does nothing. Pulumi cannot serialize a provider that is defined in the program's own file."""

import importlib
import os

from pulumi import dynamic


def import_libraries(variable: str) -> None:
    for name in os.getenv(variable, "").split():
        importlib.import_module(name)


class Nothing(dynamic.ResourceProvider):
    def configure(self, _request: object) -> None:
        import_libraries("PROVIDER_IMPORTS")

    def create(self, props: dict[str, object]) -> dynamic.CreateResult:
        return dynamic.CreateResult("nothing", props)


class Dynamic(dynamic.Resource):
    pass
