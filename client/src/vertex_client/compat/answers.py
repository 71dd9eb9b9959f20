"""Base classes for answers that had another type in an earlier release."""

from dataclasses import field, fields, is_dataclass, make_dataclass
from functools import cache
from typing import Any, get_args, get_origin, get_type_hints

from vertex_client.answers.reshares import DecisionOption


class JsonDict(dict[str, Any]):
    """The base of a dataclass that is also a dict with the vertex's JSON: `rule.name == rule["name"]`."""

    def __post_init__(self) -> None:
        self.update(_as_json(self))

    def __bool__(self) -> bool:
        return True  # as every dataclass is, even if its JSON is `{}`


def _as_json(value: Any) -> Any:
    if is_dataclass(value):
        found = ((column, getattr(value, column.name)) for column in fields(value))
        # A field whose default is None is one that the vertex leaves out.
        return {column.name: _as_json(each) for column, each in found if each is not None or column.default is not None}
    return [_as_json(each) for each in value] if isinstance(value, tuple) else value


@cache
def with_stand_ins(kind: Any) -> Any:
    """Return a type in which each JsonDict is replaced by a plain dataclass with the same fields.

    msgspec must never get a JsonDict. It would skip the constructor of `dict`, which crashes the interpreter.
    """
    if JsonDict in getattr(kind, "__mro__", ()):
        hints = get_type_hints(kind)
        columns = [(each.name, with_stand_ins(hints[each.name]), field(default=each.default)) for each in fields(kind)]
        return make_dataclass(kind.__name__, columns, namespace={"stands_for": kind})
    arguments = tuple(map(with_stand_ins, get_args(kind)))
    return kind if arguments == get_args(kind) else get_origin(kind)[arguments]


def from_stand_ins(value: Any) -> Any:
    """Return a value of a type from `with_stand_ins` as a value of the original type."""
    if is_dataclass(value):
        kind: Any = getattr(value, "stands_for", type(value))
        return kind(**{each.name: from_stand_ins(getattr(value, each.name)) for each in fields(value)})
    return tuple(map(from_stand_ins, value)) if isinstance(value, tuple) else value


class AlsoDecisionOption(type):
    """The metaclass of `answers.Decision`, which is also the earlier name of `DecisionOption`.

    `isinstance` accepts both. A call with the arguments of a DecisionOption returns one. The arguments can't be
    confused, because a Decision requires more of them.
    """

    def __instancecheck__(cls, value: Any) -> bool:
        is_subclass = isinstance(cls.__base__, AlsoDecisionOption)
        return super().__instancecheck__(value) or (not is_subclass and isinstance(value, DecisionOption))

    def __call__(cls, *args: Any, **kwargs: Any) -> Any:
        names = [each.name for each in fields(DecisionOption)]
        if len(args) <= len(names) and kwargs.keys() == set(names[len(args) :]):
            return DecisionOption(*args, **kwargs)
        return super().__call__(*args, **kwargs)
