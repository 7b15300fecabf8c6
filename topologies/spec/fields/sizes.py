"""The type of a field that takes a size, such as 256mb."""

from typing import Annotated

from pydantic import BeforeValidator, Field

from topologies.util.byte_sizes import MAX_BYTES, SIZE_PATTERN, parse_bytes

Bytes = Annotated[
    int,
    BeforeValidator(parse_bytes, json_schema_input_type=int | Annotated[str, Field(pattern=SIZE_PATTERN)]),
    Field(ge=0, le=MAX_BYTES),
]
