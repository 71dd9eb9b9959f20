"""The base of all letters, and the types of their fields."""

from typing import Annotated

from msgspec import Meta, Struct

Hex32 = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
Hex64 = Annotated[str, Meta(pattern=r"\A[0-9a-f]{128}\Z")]
Time = Annotated[int, Meta(ge=0, le=1 << 40)]  # Unix seconds, by the sender's clock


class Letter(Struct, frozen=True, tag_field="kind", omit_defaults=True):
    """The content of a letter."""
