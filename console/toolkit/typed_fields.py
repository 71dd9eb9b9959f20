"""Form fields for the values of rules. They refuse text that people could mean in two ways, and guess nothing."""

import re
from collections.abc import Mapping
from typing import Any

from django import forms
from django.core.exceptions import ValidationError

from keys.request_fields import MAX_NAME
from vertex.errors import ApiError

_AMOUNT = re.compile(r"(?P<units>0|[1-9][0-9]*|(?=\.))(?:\.(?P<fraction>[0-9]+))?(?:\s*ETH)?", re.IGNORECASE | re.ASCII)
_DECIMALS, _MOST_DIGITS = 18, 9


class ServiceForm(forms.Form):
    """A form whose values go to a service, which may still refuse them."""

    def refuse(self, error: ApiError) -> None:
        """Show a service's error beside the field that it names, or else above the form."""
        field, _, text = error.message.partition(": ")
        if error.err_type == "unique_violation":
            field, text = "name", error.message
        elif field not in self.fields:
            field, text = "", error.message
        self.add_error(field or None, as_sentence(text))


def as_sentence(text: str) -> str:
    """Return an error's message with a capital letter and a full stop."""
    return f"{text[:1].upper()}{text[1:].removesuffix('.')}."


class Text(forms.CharField):
    """One line of text."""

    widget = forms.TextInput(attrs={"class": "vx-input", "autocomplete": "off", "spellcheck": "false"})


class Name(Text):
    """The name of a rule or policy. Invisible characters are refused, because two names could then look the same."""

    def __init__(self) -> None:
        super().__init__(label="Name", max_length=MAX_NAME)

    def validate(self, value: str) -> None:
        super().validate(value)
        if not value.isprintable():
            raise ValidationError("The name contains a character that people can't see. Type it again.")


class Number(Text):
    """A whole number. `1.000` is refused, because it means 1 to some people and 1000 to others."""

    def clean(self, value: Any) -> int:
        return whole_number(super().clean(value))


def whole_number(text: str) -> int:
    """Return the number that these digits write. Raise ValidationError for any other text."""
    if not re.fullmatch(r"[0-9]{1,30}", text):
        raise ValidationError(f"“{text[:60]}” is not a whole number. Write only digits, without commas or points.")
    return int(text)


class Time(Text):
    """A time of day. Its value has two digits for the hour, also if the operator typed `9:00`."""

    def clean(self, value: Any) -> str:
        text: str = super().clean(value)
        return f"0{text}" if re.fullmatch(r"[0-9]:[0-9]{2}", text) else text


class Amount(Text):
    """An amount in ETH. Its value is the exact number of wei as text, or None if the field is empty."""

    def __init__(self, label: str, help_text: str = "") -> None:
        super().__init__(label=label, help_text=help_text, required=False)

    def clean(self, value: Any) -> str | None:
        if not (text := super().clean(value)):
            return None
        if (found := _AMOUNT.fullmatch(text)) is None:
            raise ValidationError("Write an amount in ETH with digits and at most one point, such as 0.66 or 1500.")
        units, fraction = found["units"] or "0", found["fraction"] or ""
        if len(units) > _MOST_DIGITS:
            raise ValidationError("This looks like wei, and would limit nothing. Write the amount in ETH.")
        if len(fraction) > _DECIMALS:
            raise ValidationError(f"An amount in ETH has at most {_DECIMALS} digits after the point.")
        return str(int(units + fraction.ljust(_DECIMALS, "0")))


class Lines(forms.CharField):
    """A list with one item on each line. `separators` is a pattern for what else may stand between two items."""

    widget = forms.Textarea(attrs={"class": "vx-input", "rows": 3, "spellcheck": "false"})

    def __init__(self, *, separators: str = "", **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self._between = re.compile(rf"[\r\n{separators}]")

    def clean(self, value: Any) -> list[str]:
        return [item for each in self._between.split(super().clean(value)) if (item := each.strip())]


class Several(forms.MultipleChoiceField):
    """Some of the choices, as checkboxes. `labels` has the label of each value."""

    widget = forms.CheckboxSelectMultiple
    default_error_messages = {"required": "Tick at least one."}

    def __init__(self, label: str, labels: Mapping[Any, str], **kwargs: Any) -> None:
        super().__init__(label=label, choices=list(labels.items()), **kwargs)


class Tick(forms.BooleanField):
    """A checkbox that is off unless the operator ticks it."""

    def __init__(self, label: str, help_text: str = "") -> None:
        super().__init__(label=label, help_text=help_text, required=False)
