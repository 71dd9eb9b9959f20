"""Tests that LibreOffice sums the exports' amounts, reads their times, and keeps their names as text."""

import subprocess
from xml.etree import ElementTree

import pytest

from audit.models import Decision
from keys.models import KeyShare
from tests.audit.console import client_of
from tests.console.factories import event_about
from tests.console.pages import list_of
from tests.console.searched import moved_key
from tests.console.test_exports import MODELS, NAMES_LIKE_VALUES
from tests.packages import need
from tests.wallets.test_payment_files import COINS, FILES, UNITS, key, pay, sums

__all__ = ["key"]
pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]
OFFICE, TABLE = (f"{{urn:oasis:names:tc:opendocument:xmlns:{each}:1.0}}" for each in ("office", "table"))
# The import's language, whether quoted cells are text, and whether it detects special numbers.
IMPORTS = {
    "English": "1033,false,false",
    "English, special numbers": "1033,false,true",
    "German": "1031,false,false",
    "German, special numbers": "1031,false,true",
    "French, special numbers": "1036,false,true",
}


def sheet(path):
    """Return the rows of a flat OpenDocument file. A cell is a float, a text, or its other type in angle brackets."""
    rows = []
    for row in ElementTree.parse(path).iter(f"{TABLE}table-row"):
        rows.append([])
        for cell in row:
            kind = cell.get(f"{OFFICE}value-type", "string")
            value = "".join(cell.itertext()).strip() if kind == "string" else f"<{kind}>"
            value = float(cell.get(f"{OFFICE}value")) if kind == "float" else value
            rows[-1] += [value] * int(cell.get(f"{TABLE}number-columns-repeated", 1))
    return [dict(zip(rows[0], row, strict=True)) for row in rows[1:]]


@pytest.mark.parametrize("options", IMPORTS.values(), ids=IMPORTS)
def test_amounts_add_up_and_names_stay_text(key, tmp_path, options):
    need("libreoffice-calc-nogui")
    pay(key)
    KeyShare.objects.update(name="0043")
    for name in NAMES_LIKE_VALUES:
        Decision.objects.filter(pk=moved_key(name)[Decision].pk).update(reason=name)
        event_about(name)
    paths = FILES | {model.__name__: f"{list_of(model)}csv/" for model in MODELS}
    for name, path in paths.items():
        (tmp_path / f"{name}.csv").write_bytes(client_of("auditor").get(path).getvalue())
    command = ["soffice", f"-env:UserInstallation={tmp_path.as_uri()}/profile", f"--infilter=CSV:44,34,76,1,,{options}"]
    command += ["--headless", "--convert-to", "fods", *(f"{name}.csv" for name in paths)]
    subprocess.run(command, cwd=tmp_path, check=True, timeout=600)
    sheets = {name: sheet(tmp_path / f"{name}.fods") for name in paths}

    for name, unit, amount, totals in (
        ("payments", "coin", "coin_amount", COINS),
        ("transfers", "unit", "amount", UNITS),
    ):
        assert {(type(row[amount]), row["key"]) for row in sheets[name]} == {(float, "'0043")}
        assert {each: round(total, 12) for each, total in sums(sheets[name], unit, amount).items()} == totals
    for name, column in {"Deletion": "key", "Decision": "reason", "Event": "subject"}.items():
        assert {f"'{each}" for each in NAMES_LIKE_VALUES} <= {row[column] for row in sheets[name]}
    for rows in sheets.values():
        assert {value for row in rows for column, value in row.items() if column.endswith("_utc") and value} == {
            "<date>"
        }
