"""Tests that the manual has the code's tags: each with its function, and in formulas with its number of parts."""

import ast
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.house.checkout import CHECKOUT, PACKAGES

PAGES = {name: (CHECKOUT / "docs/internals" / name).read_text() for name in ("cryptography.md", "kit-format.md")}
TAGS = PAGES["cryptography.md"].partition("## 20. ")[2].partition("\n## ")[0]
# The code's functions, each with its name in the manual and the position of the tag.
FUNCTIONS = {
    **dict.fromkeys(("TH", "th_rows", "_sign"), ("TH", 0)),
    **dict.fromkeys(("XOF", "xof_rows"), ("XOF", 1)),
    **dict.fromkeys(("hash_to_point", "hash_to_points"), ("Hp", 0)),
    "sign": ("Sig", 0),
    **dict.fromkeys(("seal_to_workers", "seal_to_backup_key"), ("Seal", 1)),
    "seal": ("Seal", 2),
    "seal_with": ("Seal", 3),
}
COMMON_NAMES = {"sign", "_sign", "seal"}  # functions without a tag have these names too
PASSED_ON = {("mpc/ed25519.py", "tag"), ("peers/plans/signatures.py", "purpose")}  # by one of FUNCTIONS
FORMULA = re.compile(r'\b(TH|XOF|Hp|Sig|Seal)\((?:[^,"()]+, )?"([^"]+)"(?=((?:[^()]|\([^()]*\))*)\))')


class Use(NamedTuple):
    """One call or formula. `parts` counts its single parts, and `has_list` says whether it has a list of more."""

    function: str
    tag: str
    parts: int
    has_list: bool

    def describes(self, call: "Use") -> bool:
        if (self.function, self.tag) != (call.function, call.tag):
            return False
        return self.parts >= call.parts if call.has_list else self == call


def texts(node: ast.expr, module: ast.Module) -> list[str]:
    """Return the texts that an argument can be: a literal, a module's constant, or an item of that."""
    match node:
        case ast.Constant(str(text)):
            return [text]
        case ast.Tuple(items):
            return [text for item in items for text in texts(item, module)]
        case ast.Subscript(value):
            return texts(value, module)
        case ast.Name(name) if name.isupper():
            return constant(name, module)
    return []


def constant(name: str, module: ast.Module) -> list[str]:
    for statement in module.body:
        match statement:
            case ast.Assign([ast.Name(found)], value) | ast.AnnAssign(ast.Name(found), _, value) if found == name:
                return texts(value, module)
            case ast.Assign([ast.Tuple(names)], ast.Tuple(values)) if name in map(ast.unparse, names):
                return texts(values[list(map(ast.unparse, names)).index(name)], module)
            case ast.ImportFrom(source, names) if name in (each.name for each in names):
                return constant(name, ast.parse((CHECKOUT / f"{source.replace('.', '/')}.py").read_text()))
    return []


def calls_in(path: Path) -> Iterator[Use]:
    source, file = path.read_text(), str(path.relative_to(CHECKOUT))
    if not any(f"{name}(" in source for name in FUNCTIONS):
        return
    for node in ast.walk(module := ast.parse(source)):
        match node:
            case ast.Call(ast.Name(name) | ast.Attribute(_, name), arguments) if name in FUNCTIONS:
                function, at = FUNCTIONS[name]
                tags, parts = texts(ast.Tuple(arguments[at : at + 1]), module), arguments[at + 1 :]
                is_known = tags or name in COMMON_NAMES or (file, ast.unparse(arguments[at])) in PASSED_ON
                assert is_known, f"{file}:{node.lineno}: write the tag as a literal or a constant"
                single = [part for part in parts if not isinstance(part, ast.Starred)]
                yield from (Use(function, tag, len(single), single != parts) for tag in tags)


@cache
def calls(*folders: Path) -> set[Use]:
    """Return the calls in these folders, or in the whole product without demo, benchmarks and keystore."""
    searched = folders or [each for each in PACKAGES if each.name not in ("tests", "cluster", "keystore")]
    return {use for folder in searched for path in folder.rglob("*.py") for use in calls_in(path)}


def formulas(text: str) -> Iterator[Use]:
    for function, tag, rest in FORMULA.findall(text):
        parts = re.sub(r"\([^()]*\)|\{[^{}]*\}", "", re.sub(r"_\{[^{}]*\}", "", rest)).split(",")[1:]
        single = [part for part in parts if not part.endswith("…")]
        yield Use(function, tag, len(single), single != parts)


def named(uses) -> set[tuple[str, str]]:
    return {(use.function, use.tag) for use in uses}


def test_section_20_and_the_kit_format_have_exactly_the_tags_of_the_code():
    bare = {("TH", tag) for tag in re.findall(r'`"([^"]+)"`', TAGS)}
    assert named(formulas(TAGS + PAGES["kit-format.md"])) | bare == named(calls())
    assert not bare & named(calls(CHECKOUT / "mpc", CHECKOUT / "vertex/kits")), "give these tags' parts too"


@pytest.mark.parametrize("page", PAGES)
def test_each_formula_has_the_function_tag_and_number_of_parts_of_a_call(page):
    assert [each for each in formulas(PAGES[page]) if not any(map(each.describes, calls()))] == []


def test_format_of_kits_has_each_tag_that_a_reader_needs():
    missing = named(calls(CHECKOUT / "mpc/kit", CHECKOUT / "vertex/kits")) - named(formulas(PAGES["kit-format.md"]))
    not_stored = {"kit/custodians", "kit/whole", "kit/mask", "kit/row", "kit/nonce", "backup to a vertex"}
    assert {tag for _, tag in missing} == not_stored


def test_section_for_auditors_has_each_checkpoint():
    source = "".join(path.read_text() for path in (CHECKOUT / "mpc").rglob("*.py"))
    listed = re.findall(r"(?m)^\| `(\w+)` \|", PAGES["cryptography.md"].partition("### The drivers' duties")[2])
    assert sorted(listed) == sorted(re.findall(r"class ([A-Z]\w+)\(.*\bCheckpoint\b", source))
