"""`python -m tests.mpc.independent`: writes the files in vectors/. It always writes the same bytes."""

import json
from pathlib import Path

from tests.mpc.independent import base_ot, kits, multiplication

FOLDER = Path(__file__).with_name("vectors")
FILES = {
    "base-ot.json": base_ot.vectors,
    "kits.json": kits.vectors,
    "multiplication.json": multiplication.vectors,
}


def text_of(name: str) -> str:
    """Compute the text of one file of vectors."""
    return json.dumps(FILES[name](), indent=1, ensure_ascii=False, default=bytes.hex) + "\n"


if __name__ == "__main__":
    for each in FILES:
        (FOLDER / each).write_text(text_of(each), "utf-8")
