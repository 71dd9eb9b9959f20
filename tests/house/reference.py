"""`make reference`: the manual's tables of settings and errors, written from the code.

Each of these pages begins with its own text. This replaces all that follows the line `MARK`.
"""

import os
import re
from itertools import groupby

from relay import settings as relay
from server.settings import kinds
from server.settings.environment import REFUSED
from tests.house.checkout import CHECKOUT
from vertex import chain_settings, variables
from vertex.error_codes import ErrorCode
from vertex.error_types import ERROR_STATUS
from vertex.rates import Rate

FOLDER = CHECKOUT / "docs/reference"
MARK = "<!-- `make reference` writes the rest of this page from the code. -->\n"
TIMES = {"d": 86_400, "h": 3_600, "min": 60, "s": 1}
SIZES = {"GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "": 1}


def link(cited):
    """Return a link for a page that the code cites, titled like its heading."""
    page = CHECKOUT / cited[1]
    return f"[{page.read_text().splitlines()[0].lstrip('# ')}]({os.path.relpath(page, FOLDER)}{cited[2]})"


def table(title, columns, rows):
    lines = "".join(f"| {' | '.join(row)} |\n" for row in [columns, ["---"] * len(columns), *rows])
    return f"\n## {title}\n\n" + re.sub(r"(docs/[\w/-]+\.md)(#[\w-]+|)", link, lines)


def described(file):
    """Yield the group, the name and the description of each entry that follows comments with `#:`."""
    group = ""
    entry = r'^ +## (.*)|((?:^ +#: .*\n)+) +"?(\w+)'
    for heading, comments, name in re.findall(entry, (CHECKOUT / file).read_text(), re.MULTILINE):
        group = heading or group
        if name:
            yield group, name, " ".join(comments.replace("#: ", "").split())


def with_unit(number, units):
    return next(f"{number / size:g}{unit}" for unit, size in units.items() if number % size == 0 or size == 1)


def spelled_default(setting):
    """Return a setting's default as its variable would spell it."""
    match setting.default, setting.kind:
        case bool(is_on), _:
            return "on" if is_on else "off"
        case Rate(count, seconds), _:
            return f"{count}/{with_unit(seconds, TIMES).removeprefix('1')}"
        case (float(seconds), _) | (seconds, kinds.Seconds()):
            return with_unit(seconds, TIMES)
        case size, kinds.Size():
            return with_unit(size, SIZES)
        case wei, chain_settings.fee:
            return str(wei / chain_settings.COIN)
        case list(items) | dict(items), _:
            return ",".join(items)
    return str(setting.default)


def accepted(kind):
    """Return a sentence about the values that a kind of setting takes, if it has limits of its own."""
    if kind in (kinds.Whole(), kinds.Size(), kinds.Duration(), kinds.Seconds()):
        return " Whole seconds." if kind == kinds.Seconds() else ""
    match kind:
        case kinds.Whole(least, most):
            return f" From {least} to {most:,}."
        case kinds.Size(least, most_gib):
            return f" From {with_unit(least, SIZES)} to {most_gib}GiB."
        case kinds.Duration(most_days):
            return f" From 1 ms to {most_days} days."
        case kinds.Seconds(most_days):
            return f" Whole seconds, up to {most_days:,} days."
        case kinds.Choice(words):
            return f" One of `{'`, `'.join(words)}`."
        case kinds.Secret(shortest) | kinds.Secrets(shortest):
            return f" A value needs at least {shortest} characters."
    return ""


def settings():
    entries = described("vertex/variables.py")
    found = {vars(variables).get(name, name): (group, text) for group, name, text in entries}  # it may be a constant
    for _, name, text in described("relay/settings.py"):
        found[name if name.isupper() else f"RELAY_{name.upper()}"] = "The relay", text

    def row(name, setting):
        default = "required" if setting.default is REFUSED else f"`{spelled_default(setting)}`".replace("``", "")
        return f"`{name}`", default, found[name][1] + accepted(setting.kind)

    yield (
        f"\nUnless a row says otherwise, numbers go from {kinds.Whole().least} to {kinds.Whole().most:,}, and sizes "
        f"from {kinds.Size().least} to {kinds.Size().most_gib}GiB. Durations go from 1 ms to "
        f"{kinds.Duration().most_days} days, or up to {kinds.Seconds().most_days:,} days in whole seconds.\n"
    )
    for group, members in groupby((variables.SETTINGS | relay.SETTINGS).items(), lambda each: found[each[0]][0]):
        yield table(group, ["variable", "default", "meaning"], (row(*each) for each in members))


def errors():
    texts = {name: text for _, name, text in described("vertex/error_types.py")}
    rows = ((f"`{name}`", str(status), texts[name]) for name, status in ERROR_STATUS.items())
    yield table("Error types", ["`err_type`", "status", "meaning"], rows)
    codes = ((f"`{ErrorCode[name]}`", text) for _, name, text in described("vertex/error_codes.py"))
    yield table("Error codes", ["`err_code`", "meaning"], codes)


TABLES = {"settings.md": settings, "errors.md": errors}


def generated(name):
    """Return the text that a page must have."""
    return (FOLDER / name).read_text().partition(MARK)[0] + MARK + "".join(TABLES[name]())


if __name__ == "__main__":
    for each in TABLES:
        (FOLDER / each).write_text(generated(each))
