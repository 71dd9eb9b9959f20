"""Amounts as text for people. Each is exact: no digit is rounded or left out."""


def number(units: int, decimals: int = 0) -> str:
    """Return an amount of smallest units as a decimal number with thousands separators, such as "12,500.5"."""
    whole, rest = divmod(units, 10**decimals)
    return f"{whole:,}.{rest:0{decimals}d}".rstrip("0") if rest else f"{whole:,}"


def amount_text(units: int, decimals: int, name: str) -> str:
    """Return an amount of smallest units with its asset's name, such as "12,500 USDC"."""
    return f"{number(units, decimals)} {name}"


def smallest_units(units: int) -> str:
    """Return an amount of an asset whose decimals are unknown, such as "12,500 smallest units"."""
    return f"{units:,} smallest unit{'' if units == 1 else 's'}"
