"""Serializer fields for the parameters of rules."""

import re
from collections.abc import Sequence
from functools import cache
from string import hexdigits
from typing import Any
from zoneinfo import available_timezones

from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers
from vertex_input.names import near_miss

from keys.chains.table import named_chains
from keys.validation.fields import HexField, StrictCharField, StrictChoiceField, StrictIntegerField, StrictListField
from transactions.addresses import canonical_address
from transactions.chains import CHAINS
from transactions.effects import ChainId, Unreadable
from transactions.ethereum import checksum_address

MAX_LIST = 1000  # items of one list in a rule
MAX_CHAIN = 2**63 - 1
_ADDRESS = 20
_LIKE_HEX = re.compile(r"0[xX].*|[0-9a-fA-F]*", re.DOTALL)
_CLOCK = re.compile(r"([01][0-9]|2[0-3]):[0-5][0-9]|24:00")


def choices_field(choices: Sequence[str], **kwargs: Any) -> StrictListField:
    """Return a field for a list of some of these words, with at least one."""
    empty = {"empty": f"List at least one of {', '.join(choices)}."}
    child = StrictChoiceField(choices)
    return StrictListField(child=child, allow_empty=False, max_length=MAX_LIST, error_messages=empty, **kwargs)


class AddressField(HexField):
    """An Ethereum address. If it has both small and capital letters, they must be its checksum (EIP-55)."""

    default_error_messages = {
        "length": "An address must have 20 bytes, which are 40 hex digits.",
        "checksum": "The address doesn't fit its checksum (EIP-55), so a character is probably wrong. Copy it again.",
    }

    def to_internal_value(self, text: Any) -> bytes:
        address = super().to_internal_value(text)
        if len(address) != _ADDRESS:
            self.fail("length")
        digits = "".join(character for character in text if character in hexdigits)[-2 * _ADDRESS :]
        if digits not in (digits.lower(), digits.upper(), checksum_address(address)[2:]):
            self.fail("checksum")
        return address


class ChecksumAddressField(AddressField):
    """An Ethereum address that is stored as wallets show it, with `0x` and its checksum."""

    def to_internal_value(self, text: Any) -> str:  # type: ignore[override]
        return checksum_address(super().to_internal_value(text))


class AnyAddressField(serializers.Field[str, Any, str, Any]):
    """An address of Ethereum, Bitcoin or Solana, which is stored in its canonical form."""

    def to_internal_value(self, data: Any) -> str:
        try:
            return canonical_address(data.strip() if isinstance(data, str) else data)[1]
        except Unreadable as error:
            if isinstance(data, str) and _LIKE_HEX.fullmatch(data.strip()):  # Ethereum's may lack its `0x` here
                return ChecksumAddressField().to_internal_value(data)
            raise serializers.ValidationError(f"{str(error)[:1].upper()}{str(error)[1:]}.") from error

    def to_representation(self, value: str) -> str:
        return value


class ChainField(serializers.Field[ChainId, Any, ChainId, Any]):
    """The number of an Ethereum chain, "bitcoin" or "solana"."""

    default_error_messages = {
        "meant": 'Write "{chain}". It stands for all of its networks, because a signature names none.',
        "unknown": "It must be {named} or the number of a chain like Ethereum, such as 1 for Ethereum.",
    }

    def to_internal_value(self, data: Any) -> ChainId:
        if not isinstance(data, str) or data.strip().isdecimal():
            return int(StrictIntegerField(min_value=1, max_value=MAX_CHAIN).run_validation(data))
        if data not in named_chains():
            words = set(re.split("[^a-z]", data.lower()))
            meant = next((chain for chain in named_chains() if words & {chain, CHAINS[chain].coin.lower()}), None)
            self.fail(
                "meant" if meant else "unknown", chain=meant, named=", ".join(f'"{chain}"' for chain in named_chains())
            )
        return data

    def to_representation(self, value: ChainId) -> ChainId:
        return value


class FixedHexField(HexField):
    """Exactly `length` bytes, which are stored as `0x` and hex in lower case."""

    default_error_messages = {"length": "It must have {length} bytes, which are {digits} hex digits."}

    def __init__(self, *, length: int, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.length = length

    def to_internal_value(self, text: Any) -> str:  # type: ignore[override]
        value = super().to_internal_value(text)
        if len(value) != self.length:
            self.fail("length", length=self.length, digits=2 * self.length)
        return f"0x{value.hex()}"


def read_any_address(text: str) -> str:
    """Return an address as `AnyAddressField` does. Raise ValueError with that field's message."""
    try:
        return str(AnyAddressField().run_validation(text))
    except serializers.ValidationError as error:
        raise ValueError(error.detail[0]) from error  # type: ignore[index]


@extend_schema_field({"type": "string", "pattern": "^[0-9]{1,78}$", "description": "Wei in decimal."})
class WeiField(serializers.Field[str, Any, str, Any]):
    """An amount of wei as a decimal string, because JSON numbers of that size are not exact."""

    default_error_messages = {
        "invalid": "An amount of wei is a string of up to 78 digits.",
        "null": "Give an amount of wei, or leave the parameter out.",
    }

    def to_internal_value(self, data: Any) -> str:
        digits = data.strip() if isinstance(data, str) else ""
        if not (digits.isascii() and digits.isdigit() and len(digits) <= 78):
            self.fail("invalid")
        return str(int(digits))

    def to_representation(self, value: str) -> str:
        return value


class AmountField(WeiField):
    """An amount of any asset in its smallest unit, as a decimal string."""

    default_error_messages = {
        "invalid": "It must be a string of up to 78 digits, in the asset's smallest unit.",
        "null": "Give an amount, or leave the parameter out.",
    }


class ClockField(StrictCharField):
    """A time of day, `HH:MM`; `24:00` is the end of the day."""

    # `5:00` is refused, because it often means 17:00.
    default_error_messages = {"clock": "A time of day must be HH:MM on the 24-hour clock, such as 09:00 or 17:30."}

    def to_internal_value(self, data: Any) -> str:
        text = super().to_internal_value(data)
        if not _CLOCK.fullmatch(text):
            self.fail("clock")
        return text


class TimeZoneField(StrictCharField):
    """The name of a time zone in the IANA database, in upper or lower case."""

    default_error_messages = {"zone": "Unknown time zone. Use a name of the IANA database, such as {example}."}

    def to_internal_value(self, data: Any) -> str:
        name, zones = super().to_internal_value(data)[:60], _zones()
        if name.lower() not in zones:
            cities = (zone for lower, zone in zones.items() if lower.endswith(f"/{name.lower()}"))
            self.fail("zone", example=next(cities, None) or near_miss(name, zones.values()) or "UTC or Europe/Berlin")
        return zones[name.lower()]


@cache
def _zones() -> dict[str, str]:
    """Return the time zones by their names in lower case. Cached, because listing them reads hundreds of files."""
    return {name.lower(): name for name in sorted(available_timezones())}
