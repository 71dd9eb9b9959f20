"""The conversion of JSON into the types of `answers`. Fields that only a newer vertex knows are ignored."""

from collections.abc import Callable
from typing import Any, TypeVar, cast

import msgspec

from vertex_client.errors import BadAnswer

T = TypeVar("T")


def read(kind: type[T]) -> Callable[[Any], T]:
    """Return a function that converts an answer into this type. The function raises BadAnswer if that is impossible."""
    return lambda data: cast("T", decode(kind, data, "answer"))


def read_nothing(data: Any) -> None:
    """Return None for an answer without content (`{}`)."""


def decode(kind: Any, value: Any, where: str) -> Any:
    """Convert parsed JSON into the type `kind`. Raises BadAnswer. `where` names the value in the error message."""
    try:
        return msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        raise BadAnswer(f"{where} has an unexpected format: {error}") from error
