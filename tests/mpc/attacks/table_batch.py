"""Expected results of a changed field in a batch (cryptography.md, section 8).

Usually, an attack on one request ends the whole batch.
"""

from tests.mpc.attacks import table_frost, table_sign
from tests.mpc.attacks.table_keygen import HELLO, QUORUM
from tests.mpc.attacks.verdicts import AGREED, Row, Verdict

BLAMED, BANNED, ABORTED, NAMED = Verdict.BLAMED, Verdict.BANNED, Verdict.ABORTED, Verdict.NAMED

_NUMBER = {"one more": BLAMED, "one less": BLAMED, "none": BLAMED}
# If the hash of one request is changed, the signers refuse this request and sign the other one.
_OFFERS = Row(ABORTED, but={"one more": BLAMED, "one less": BLAMED}, shape=BLAMED, same=AGREED, found_after={"lie": 3})


def _of_items(table: dict[str, Row]) -> dict[str, Row]:
    """Convert the table for a single signature to the field names of a batch. Leave out the rows for hellos."""
    rows = {}
    for name, row in table.items():
        number, to, field = name.split(" ")
        if number != "0":
            rows[f"{number} {to} items.{field}"] = row
    return rows


ROWS = {
    **HELLO,
    **QUORUM,
    "0 broadcast fields.count": Row(NAMED, shape=BLAMED),
    "0 broadcast extra": Row(BLAMED, but={"flipped": ABORTED}, same=AGREED, found_after={"lie": 3}),
    "0 broadcast extra.offers": _OFFERS,
    "0 broadcast role": table_sign.ROWS["0 broadcast role"],
    **_of_items(table_sign.ROWS),
    "1 broadcast items": Row(BLAMED, found_after={"lie": 1}),
    "1 private items": Row(BANNED, but=_NUMBER),
    "2 private items": Row(BANNED, but=_NUMBER),
    "3 broadcast items": Row(ABORTED, but=_NUMBER),
}
FROST = {
    "0 broadcast fields.public_key": QUORUM["0 broadcast fields.public_key"],
    **_of_items(table_frost.SIGN),
    "1 broadcast items": Row(BLAMED, found_after={"lie": 1}),
    "2 broadcast items": Row(BLAMED, but={"an earlier one": ABORTED, "another's": BLAMED}),
}
