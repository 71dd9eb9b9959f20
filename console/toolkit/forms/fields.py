"""Form fields for the values of rules. They refuse text that people could mean in two ways, and guess nothing."""

import re
from collections.abc import Mapping
from typing import Any

from django import forms
from django.core.exceptions import ValidationError
from vertex_input import amounts
from vertex_input.characters import name_fault, plain_spaces
from vertex_input.errors import InputError

from console.chains.table import hints_of
from console.toolkit.wording.assets import NamedAsset
from console.toolkit.wording.labels import with_capital, without_route
from console.toolkit.wording.number_words import in_words
from keys.validation.fields import MAX_NAME
from transactions.chains import ETHEREUM
from vertex.errors import ApiError


class ServiceForm(forms.Form):
    """A form whose values go to a service, which may still refuse them."""

    def refuse(self, error: ApiError) -> None:
        """Show a service's error beside the field that it names, or else above the form."""
        field, _, text = error.message.partition(": ")
        if error.err_type == "unique_violation":
            field, text = "name", error.message
        elif field not in self.fields:
            field, text = "", error.message
        self.add_error(field or None, as_sentence(without_route(text)))


def as_sentence(text: str) -> str:
    """Return an error's message as a sentence. A value at its beginning stays as it is."""
    return f"{with_capital(text).removesuffix('.')}."


class Text(forms.CharField):
    """One line of text."""

    widget = forms.TextInput(attrs={"class": "vx-input", "autocomplete": "off", "spellcheck": "false"})


class Printable(Text):
    """One line that other people read. Invisible characters are refused, because two texts could then look the same."""

    def to_python(self, value: Any) -> str:
        return plain_spaces(super().to_python(value) or "")

    def validate(self, value: str) -> None:
        super().validate(value)
        if fault := name_fault(value):
            raise ValidationError(f"The {str(self.label).lower()} {fault}. Type it again.")


class Name(Printable):
    """The name of a key, rule or policy."""

    def __init__(self) -> None:
        super().__init__(label="Name", max_length=MAX_NAME)


class Number(Text):
    """A whole number. `1.000` is refused, because it means 1 to some people and 1000 to others."""

    def clean(self, value: Any) -> int:
        return whole_number(super().clean(value))


def whole_number(text: str) -> int:
    """Return the number that these digits write. Raise ValidationError for any other text."""
    if not re.fullmatch(r"[0-9]{1,30}", text):
        raise ValidationError(f"“{text[:60]}” is not a whole number. Use only digits, without commas or points.")
    return int(text)


class Time(Text):
    """A time of day. Its value has two digits for the hour, also if the operator typed `9:00`."""

    def clean(self, value: Any) -> str:
        text: str = super().clean(value)
        return f"0{text}" if re.fullmatch(r"[0-9]:[0-9]{2}", text) else text


class Amount(Text):
    """An amount. Its value is the exact number of smallest units as text, or None if the field is empty.

    Without an `asset` it is in ETH. With one it may also be `12,500` or `30 gwei`, so its form must show a preview.
    """

    def __init__(self, label: str, help_text: str = "", *, asset: NamedAsset | None = None) -> None:
        super().__init__(label=label, help_text=help_text, required=False)
        self.asset, self._previewed = asset or NamedAsset.coin(ETHEREUM), asset is not None

    def clean(self, value: Any) -> str | None:
        if not (text := super().clean(value)):
            return None
        asset, hints = self.asset, hints_of(self.asset.chain)
        units = hints.units(asset) if self._previewed else {asset.unit: asset.decimals}
        try:
            found = amounts.amount(text, asset.decimals, units, grouped=self._previewed)
        except amounts.Ambiguous as error:
            ways = ", or ".join(f"{reading} for {in_words(reading)}" for reading in error.readings)
            raise ValidationError(f"“{text}” can be read in two ways. Enter {ways}.") from error
        except amounts.Misspelt as error:
            advice = f"Enter {error.reading} if you mean {in_words(error.reading)}."
            raise ValidationError(f"“{text}” contains a character that this form doesn't accept. {advice}") from error
        except InputError as error:
            raise ValidationError(f"The amount {error}.") from error
        if not asset.contract and found >= hints.most_coins * 10**asset.decimals:
            looks = f"This looks like {asset.smallest_unit}, so the limit would have no effect."
            raise ValidationError(f"{looks} Enter the amount in {asset.unit}.")
        return str(found)


class Lines(forms.CharField):
    """A list with one item on each line. `separators` is a pattern for what else may stand between two items."""

    widget = forms.Textarea(attrs={"class": "vx-input", "rows": 3, "spellcheck": "false"})

    def __init__(self, *, separators: str = "", **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self._between = re.compile(rf"[\r\n{separators}]")

    def clean(self, value: Any) -> list[str]:
        return [item for part in self._between.split(super().clean(value)) if (item := part.strip())]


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
