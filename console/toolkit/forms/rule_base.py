"""The base of the forms for new rules."""

from collections.abc import Iterator, Mapping
from typing import Any, ClassVar

from django import forms

from console.toolkit.forms.fields import Name, ServiceForm
from keys.models import Rule
from keys.policies import editing
from keys.policies.builtin import KINDS


class RuleForm(ServiceForm):
    """The name and the parameters of a new rule. A field with the name of a parameter has that parameter's value."""

    kind: ClassVar[str]
    title: ClassVar[str]
    purpose: ClassVar[str]
    template: ClassVar[str] = "console/parts/rule_fields.html"

    name = Name()

    def parameters(self) -> dict[str, Any]:
        """Return the parameters of the fields that are valid, and add errors for fields that don't fit each other."""
        names = KINDS[self.kind].Parameters().fields
        return {name: value for name, value in self.cleaned_data.items() if name in names and value is not None}

    def clean(self) -> None:
        """Check the parameters as the API does, and show each error beside its field."""
        self._parameters = self.parameters()
        checked, refused = KINDS[self.kind].Parameters(data=self._parameters), set(self.errors)
        checked.is_valid()
        for name, errors in checked.errors.items():
            # A parameter is missing only if one of its fields has an error already.
            if name in self._parameters and name not in refused:
                self.add_error(name, forms.ValidationError(list(_texts(errors, self._parameters[name]))))

    def check_limit(self, name: str) -> None:
        """Add an error unless a limit has either an amount or, if it is optional, a tick in the field `no_<name>`."""
        given = self.cleaned_data
        if f"no_{name}" not in self.fields:
            if name in given and given[name] is None:
                self.add_error(name, "Enter an amount. Without this limit, fees could drain the account.")
        elif name in given and (given[name] is None) != given[f"no_{name}"]:
            tick = f"“{self.fields[f'no_{name}'].label}”"
            both = f"You entered an amount and ticked {tick}. Choose one."
            self.add_error(name, both if given[f"no_{name}"] else f"Enter an amount, or tick {tick}.")

    def is_ready(self) -> bool:
        """Return whether the rule may be stored now."""
        return self.is_valid()

    def save(self, actor: str) -> Rule:
        """Store the rule of a valid form. Raise ApiError if the service refuses it."""
        name = self.cleaned_data["name"]
        return editing.built_in_rule_add(name=name, kind=self.kind, parameters=self._parameters, actor=actor)


def _texts(errors: Any, given: Any) -> Iterator[str]:
    """Yield the errors of one parameter. An error about an item of a list quotes the item."""
    if isinstance(errors, Mapping):
        for part, texts in errors.items():
            item = given[part] if isinstance(given, list) or part in given else None
            if isinstance(item, str):
                quoted = f"“{item[:100]}”: "
            elif isinstance(item, int):
                quoted = f"“{item}”: "
            else:
                quoted = ""
            yield from (f"{quoted}{text}" for text in _texts(texts, item or {}))
    else:
        yield from map(str, errors)
