"""`make reference`: the manual's tables of settings, errors, metrics and alerts, written from the code.

Each of these pages begins with its own text. This replaces all that follows the line `MARK`.
"""

import ast
import os
import re
from itertools import groupby

from relay import settings as relay
from server.settings import kinds
from server.settings.environment import REFUSED
from tests.house.checkout import CHECKOUT, PACKAGES
from tests.monitoring import shipped
from vertex import chain_settings, variables
from vertex.error_codes import ErrorCode
from vertex.error_types import ERROR_STATUS
from vertex.rates import Rate

FOLDER = CHECKOUT / "docs/reference"
MARK = "<!-- `make reference` writes the rest of this page from the code. -->\n"
TIMES = {"d": 86_400, "h": 3_600, "min": 60, "s": 1}
SIZES = {"GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "": 1}
METRIC = re.compile(r"(vertex|relay)_[a-z_]+")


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


def declared_metrics(source):
    """Yield the name, type, labels and help of each metric, whose name and help stand side by side in the source.

    Some gauges exist only on a running vertex. tests/monitoring/ compares this with the metrics of real ones.
    """
    tree = ast.parse(source)
    constants = {ast.unparse(node.targets[0]): node.value for node in tree.body if isinstance(node, ast.Assign)}
    found = []
    for node in ast.walk(tree):
        match node:
            case ast.Call(function, arguments, keywords):
                found.append([ast.unparse(function), *arguments, *(k.value for k in keywords if k.arg == "labels")])
            case ast.Tuple(items):
                found.append(["", *items])
            case ast.Dict(keys, values):
                found += (["", *pair] for pair in zip(keys, values, strict=True))
    for declaration in found:
        match declaration:
            case [function, ast.Constant(str(name)), ast.Constant(str(text)), *more] if METRIC.fullmatch(name):
                third = constants.get(ast.unparse(more[0]), more[0]) if more else None
                labels = re.findall(r"\w+", ast.unparse(third)) if isinstance(third, ast.List | ast.Constant) else []
                kind = function.lower() if function in ("Counter", "Histogram") else "gauge"
                yield f"{name}_total" if kind == "counter" else name, kind, labels, text
            case [function, ast.Constant(str(name)), _, *_] if function and METRIC.fullmatch(name):
                raise ValueError(f"write the help of {name} as a literal, or the manual can't list it")


def all_metrics():
    sources = (file.read_text() for package in PACKAGES if package.name != "tests" for file in package.rglob("*.py"))
    return sorted(metric for source in sources if "prometheus_client" in source for metric in declared_metrics(source))


def metrics():
    rows = [(f"`{name}`", kind, ", ".join(labels), text) for name, kind, labels, text in all_metrics()]
    for owner in ("vertex", "relay"):
        own = (row for row in rows if row[0].startswith(f"`{owner}"))
        yield table(f"A {owner}'s metrics", ["metric", "type", "labels", "meaning"], own)


def alerts():
    def row(rule):
        texts = rule["annotations"]
        meaning = re.sub(r"\{\{ \$labels\.(\w+) \}\}", lambda label: f"*{label[1].upper()}*", texts["summary"])
        return f"`{rule['alert']}`", rule.get("for", ""), meaning, f"{texts['description']} See {texts['manual']}."

    rules = sorted(shipped.ALERTS.values(), key=lambda rule: rule["labels"]["severity"])
    for severity, members in groupby(rules, lambda rule: rule["labels"]["severity"]):
        yield table(f"Severity `{severity}`", ["alert", "after", "meaning", "what to do"], map(row, members))


TABLES = {"settings.md": settings, "errors.md": errors, "metrics.md": metrics, "alerts.md": alerts}


def generated(name):
    """Return the text that a page must have."""
    return (FOLDER / name).read_text().partition(MARK)[0] + MARK + "".join(TABLES[name]())


if __name__ == "__main__":
    for each in TABLES:
        (FOLDER / each).write_text(generated(each))
