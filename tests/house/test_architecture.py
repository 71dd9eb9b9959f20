"""Tests that the files and functions which docs/internals/architecture.md names exist."""

import ast
import re

from tests.house.test_documents import CHECKOUT, text

PAGE = text("docs/internals/architecture.md")
FOLDER_ROW = re.compile(r"^\| `(\S+/)` \|(.*)", re.MULTILINE)


def exists(file, name):
    if not (CHECKOUT / file).is_file():
        return False
    found = [ast.parse(text(file))]
    for part in filter(None, name.split(".")):
        found = [node for outer in found for node in outer.body if getattr(node, "name", "") == part]
    return bool(found)


def test_named_files_and_functions_exist():
    named = re.findall(r"`(\w+/[\w/]+\.py):?([\w.]*)`", FOLDER_ROW.sub("", PAGE))
    for folder, row in FOLDER_ROW.findall(PAGE):
        named += [(folder + file, "") for file in re.findall(r"`([\w/]+\.py)`", row)]
    assert {("reshare/views.py", "ExistingPartyView.post"), ("keys/signing/batch.py", "")} <= set(named)
    assert [place for place in named if not exists(*place)] == []


def test_missing_file_or_function_is_noticed():
    assert not exists("reshare/view.py", "")
    assert not exists("reshare/views.py", "ExistingPartyView.get")
