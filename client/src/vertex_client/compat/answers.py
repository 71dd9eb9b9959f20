"""Base classes for answers that had another type in an earlier release."""

from dataclasses import fields, is_dataclass
from typing import Any

from vertex_client.answers.reshares import DecisionOption


class JsonDict(dict[str, Any]):
    """The base of a dataclass that is also a dict with the vertex's JSON: `rule.name == rule["name"]`."""

    def __post_init__(self) -> None:
        self.update(_as_json(self))

    def __bool__(self) -> bool:
        return True  # as every dataclass is, even if its JSON is `{}`


def _as_json(value: Any) -> Any:
    if is_dataclass(value):
        found = ((field, getattr(value, field.name)) for field in fields(value))
        # A field whose default is None is one that the vertex leaves out.
        return {field.name: _as_json(each) for field, each in found if each is not None or field.default is not None}
    return [_as_json(each) for each in value] if isinstance(value, tuple) else value


class AlsoDecisionOption(type):
    """The metaclass of `answers.Decision`, which is also the earlier name of `DecisionOption`.

    `isinstance` accepts both. A call with the arguments of a DecisionOption returns one. The arguments can't be
    confused, because a Decision requires more of them.
    """

    def __instancecheck__(cls, value: Any) -> bool:
        is_subclass = isinstance(cls.__base__, AlsoDecisionOption)
        return super().__instancecheck__(value) or (not is_subclass and isinstance(value, DecisionOption))

    def __call__(cls, *args: Any, **kwargs: Any) -> Any:
        names = [field.name for field in fields(DecisionOption)]
        if len(args) <= len(names) and kwargs.keys() == set(names[len(args) :]):
            return DecisionOption(*args, **kwargs)
        return super().__call__(*args, **kwargs)
