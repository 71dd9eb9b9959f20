"""Numbers in English words, which no reader can take for another number by the habits of their country."""

_SMALL = (
    *("zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve"),
    *("thirteen", "fourteen", "fifteen", "sixteen", "seventeen", "eighteen", "nineteen"),
)
_TENS = ("", "", "twenty", "thirty", "forty", "fifty", "sixty", "seventy", "eighty", "ninety")
_SCALES = {10**12: "trillion", 10**9: "billion", 10**6: "million", 1000: "thousand", 100: "hundred"}


def in_words(number: str) -> str:
    """Return digits with at most one point as words: "twelve thousand five hundred point five" for `12500.5`."""
    whole, _, fraction = number.partition(".")
    if len(whole) > 15:
        return f"a number of {len(whole)} digits"
    digits = [_SMALL[int(digit)] for digit in fraction.rstrip("0")]
    return " ".join([_whole(int(whole)), *(["point", *digits] if digits else [])])


def _whole(number: int) -> str:
    for scale, word in _SCALES.items():
        if number >= scale:
            many, rest = divmod(number, scale)
            return f"{_whole(many)} {word}" + (f" {_whole(rest)}" if rest else "")
    if number < len(_SMALL):
        return _SMALL[number]
    return _TENS[number // 10] + (f"-{_SMALL[number % 10]}" if number % 10 else "")
