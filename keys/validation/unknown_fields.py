"""The base of all serializers of requests, and its check of the names that a request doesn't declare.

An unknown field is ignored, unless the caller probably expects an effect from it. That is so if it is a near miss or a
synonym of a known field, if it stands at the wrong level, or if only another route knows it.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cached_property
from itertools import islice
from typing import Any, ClassVar

from rest_framework import serializers

from keys.validation.hints import FieldNames, is_own_data, may_refer, wrapped
from keys.validation.synonyms import SYNONYMS, WIDE_IF_OMITTED

MAX_UNKNOWN = 100  # unknown fields in one object
MAX_ITEMS = 1000  # items that are compared with a field beside their list; longer lists are refused anyway
_OWN_DATA = "Put your own data into `metadata`."
_EMPTY: tuple[Any, ...] = (None, "", [], {})


@dataclass(frozen=True)
class UnsupportedField:
    """A field that a request doesn't have, but from which a caller would expect an effect.

    It is refused with `message`, unless its value is empty or in `harmless`. Text is compared in lower case.
    It also passes beside the field and value in `true_with`.
    """

    message: str
    harmless: tuple[Any, ...] = ()
    true_with: tuple[str, str] | None = None

    def refuses(self, value: Any, data: Mapping[str, Any]) -> bool:
        """Return whether the value, sent with `data`, asks for something that would not happen."""
        if self.true_with and str(data.get(self.true_with[0])).strip().lower() == self.true_with[1]:
            return False
        return (value.strip().lower() if isinstance(value, str) else value) not in (*_EMPTY, *self.harmless)


OFF = (False, "false", "0", "no")
NO_DRY_RUN = UnsupportedField(
    "This endpoint has no dry run. Use POST /policies/evaluate to test the rules without side effects.", OFF
)


def without_nulls(data: Mapping[str, Any], names: Collection[str]) -> dict[str, Any]:
    """Return `data` without those of these fields that are null."""
    return {name: value for name, value in data.items() if value is not None or name not in names}


# The base of every serializer of a body, a query or an object inside a body.
# It has no docstring, because the OpenAPI document would show it for each subclass that has none.
#
# Subclasses may set these attributes. The tables of all base classes are joined.
#
# * `synonyms`: for a field, further names that are refused with the field's name, separated by spaces.
# * `unsupported`: fields that other routes know, and that this one must not drop.
# * `inside`: for a field that is a plain dictionary, the names that belong into it.
# * `harmless`: names that are ignored although they look like a known one.
# * `references`: a field of ids whose absence takes protection away. While it is empty, no unknown field may hold an
#   id, a list or an object.
# * `wide_if_omitted`: fields in which null is refused here, like those of `WIDE_IF_OMITTED` everywhere.
# * `closed`: whether every unknown field is refused, and null in a field that doesn't allow it.
class RequestSerializer(serializers.Serializer[Any]):
    synonyms: ClassVar[Mapping[str, str]] = {}
    unsupported: ClassVar[Mapping[str, UnsupportedField]] = {"dry_run": NO_DRY_RUN}
    inside: ClassVar[Mapping[str, Collection[str]]] = {}
    harmless: ClassVar[Collection[str]] = ()
    references: ClassVar[str | None] = None
    wide_if_omitted: ClassVar[Collection[str]] = ()
    closed: ClassVar[bool] = False

    def to_internal_value(self, data: Any) -> Any:
        if isinstance(data, dict):
            if None in data.values() and not self.closed:
                data = without_nulls(data, self._omitted_if_null)
            if not data.keys() <= self.known.names:
                self.check_names(data)
        return super().to_internal_value(data)

    def check_names(self, data: Mapping[str, Any]) -> None:
        """Raise ValidationError if an unknown field of `data` must not be ignored."""
        unknown = [name for name in data if name not in self.known.names and name not in self.harmless]
        if len(unknown) > MAX_UNKNOWN:
            raise serializers.ValidationError({"non_field_errors": [f"Send at most {MAX_UNKNOWN} unknown fields."]})
        if errors := {name: [fault] for name in unknown if (fault := self._fault(name, data))}:
            raise serializers.ValidationError(errors)

    def fault_outside(self, name: str, value: Any, data: Mapping[str, Any], place: str) -> str | None:
        """Return why a field must not be ignored that was sent beside `data`, in another part of the request.

        `place` names the part that has `data`, such as "the body".
        """
        if name in self.harmless:
            return None
        if meant := self.known.meant(name):
            held = {meant: value} if meant in data and str(data[meant]) == str(value) else data  # a query has only text
            return f"Send `{meant}` in {place}." if self._is_lost(meant, value, held, name) else None
        fault = self._unsupported_fault(name, value, data) or self._level_fault(name, value, data)
        return fault or self._hint_fault(name, value, data, f" in {place}")

    def _fault(self, name: str, data: Mapping[str, Any]) -> str | None:
        value = data[name]
        if name in self._unsupported:
            return self._unsupported_fault(name, value, data)
        if meant := self.known.meant(name):
            lost = self.closed or self._is_lost(meant, value, data, name)
            # An object is no value for a list, so its content shows better what is meant.
            wraps = lost and isinstance(value, dict) and isinstance(self.fields[meant], serializers.ListField)
            if wraps and meant not in self._inner and (fault := self._wrapper_fault(name, data)):
                return fault
            return f"Unknown field. Its name is `{meant}`." if lost else None
        fault = self._unsupported_fault(name, value, data) or self._level_fault(name, value, data)
        fault = fault or self._wrapper_fault(name, data)
        if fault is None and self.closed:
            return f"Unknown field. The fields are: {', '.join(self.fields)}."
        return fault or self._hint_fault(name, value, data)

    def _hint_fault(self, name: str, value: Any, data: Mapping[str, Any], place: str = "") -> str | None:
        """Return why a field is refused that may be meant for a protecting one, or that contains such a field."""
        if is_own_data(name):
            return None
        for given, held in ((name, value), *islice(wrapped(name, value), MAX_UNKNOWN)):
            if advice := self._hint_advice(given, held, data, place):
                return f"Unknown field. {advice} {_OWN_DATA}"
        if self.references and not data.get(self.references) and may_refer(name, value):
            return f"Unknown field. If it is meant for `{self.references}`, send that{place}. {_OWN_DATA}"
        return None

    def _hint_advice(self, name: str, value: Any, data: Mapping[str, Any], place: str) -> str | None:
        if meant := self.known.hinted(name, value):
            lost = data.get(meant) in _EMPTY and value not in _EMPTY and not self.fields[meant].required
            return f"If it is meant for `{meant}`, send that{place}." if lost else None
        for field, names in self._inner.items():
            if meant := names.hinted(name, value):
                items = data.get(field)
                held = isinstance(items, list) and all(isinstance(i, dict) and i.get(meant) for i in items[:MAX_ITEMS])
                return None if held else f"It is like `{meant}`. {self._inward(meant, field)}"
        return self._refusal(self._unsupported_names.hinted(name, value), value, data)

    def _is_lost(self, meant: str, value: Any, data: Mapping[str, Any], name: str = "") -> bool:
        """Return whether a value for the field `meant` would be lost, because it was sent under `name` or elsewhere.

        Beside a required field, a synonym probably has another meaning: `message` beside `msg` is a comment.
        """
        if meant not in data:
            return True
        return bool(data[meant] != value and (not self.fields[meant].required or self.known.spelt(name)))

    def _is_lost_inside(self, field: str, meant: str, value: Any, data: Mapping[str, Any], name: str) -> bool:
        """Return whether a value for the field `meant` of the objects in `field` would be lost."""
        held, child = data.get(field), self._children.get(field)
        items = held[:MAX_ITEMS] if isinstance(held, list) and held else [held]
        for item in items if value is not None else ():
            if not isinstance(item, dict):
                return True
            if child._is_lost(meant, value, item, name) if child else item.get(meant) != value:
                return True
        return False

    def _unsupported_fault(self, name: str, value: Any, data: Mapping[str, Any]) -> str | None:
        return self._refusal(self._unsupported_names.meant(name), value, data)

    def _refusal(self, meant: str | None, value: Any, data: Mapping[str, Any]) -> str | None:
        if meant is None or meant in self.harmless or not self._unsupported[meant].refuses(value, data):
            return None
        return self._unsupported[meant].message

    def _level_fault(self, name: str, value: Any, data: Mapping[str, Any]) -> str | None:
        for field, names in self._inner.items():
            if meant := names.meant(name):
                return self._inward(meant, field) if self._is_lost_inside(field, meant, value, data, name) else None
        for child in self._children.values():
            if fault := child._unsupported_fault(name, value, data):
                return fault
        if value is not None and self._outer is not None and (meant := self._outer.known.spelt(name)):
            return f"Send `{meant}` one level further out."
        return None

    def _is_required_inside(self, field: str, name: str) -> bool:
        return field in self._children and self._children[field].fields[name].required

    def _inward(self, meant: str, field: str) -> str:
        return f"Send `{meant}` inside {'each item of ' if hasattr(self.fields[field], 'min_length') else ''}`{field}`."

    def _wrapper_fault(self, name: str, data: Mapping[str, Any]) -> str | None:
        for given, value in islice(wrapped(name, data[name]), MAX_UNKNOWN):
            if (meant := self.known.plain(given)) and self._is_lost(meant, value, data):
                return f"Unknown field, which contains `{meant}`. Send `{meant}` without this wrapper."
            for field, names in self._inner.items():
                if (meant := names.plain(given)) and value is not None and not self._is_required_inside(field, meant):
                    return f"Unknown field, which contains `{meant}`. {self._inward(meant, field)}"
            if (meant := self._unsupported_names.plain(given)) and self._refusal(meant, value, data):
                return f"Unknown field, which contains `{meant}`. {self._unsupported[meant].message}"
        return None

    @cached_property
    def known(self) -> FieldNames:
        """The names of the declared fields."""
        return self._names(self.fields)

    @cached_property
    def _omitted_if_null(self) -> set[str]:
        """The fields in which null means omitted. One that allows null keeps it, because it can have a meaning."""
        optional = {name for name, field in self.fields.items() if not (field.required or field.allow_null)}
        return optional.difference(WIDE_IF_OMITTED, self.wide_if_omitted)

    @cached_property
    def _unsupported(self) -> dict[str, UnsupportedField]:
        return {name: reason for name, reason in self._joined("unsupported").items() if name not in self.fields}

    @cached_property
    def _unsupported_names(self) -> FieldNames:
        return self._names(self._unsupported)

    @cached_property
    def _children(self) -> dict[str, "RequestSerializer"]:
        found = {name: getattr(field, "child", field) for name, field in self.fields.items()}
        return {name: child for name, child in found.items() if isinstance(child, RequestSerializer)}

    @cached_property
    def _inner(self) -> dict[str, FieldNames]:
        declared = {name: self._names(names) for name, names in self._joined("inside").items()}
        return {name: child.known for name, child in self._children.items()} | declared

    @cached_property
    def _outer(self) -> "RequestSerializer | None":
        outer: Any = self.parent
        while outer is not None and not isinstance(outer, RequestSerializer):
            outer = outer.parent
        return outer

    def _names(self, names: Collection[str]) -> FieldNames:
        own = self._joined("synonyms")
        return FieldNames(names, {name: f"{SYNONYMS.get(name, '')} {own.get(name, '')}" for name in names})

    def _joined(self, table: str) -> dict[str, Any]:
        return {name: value for base in type(self).__mro__[::-1] for name, value in vars(base).get(table, {}).items()}
