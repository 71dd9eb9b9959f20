"""`python -m tests.surface`: adds the new entries of the public surface to the list. It never removes one."""

import argparse
import sys
from pathlib import Path

from tests.surface import entries
from tests.surface.extract import CHECKOUT, extract


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.surface", description=__doc__)
    parser.add_argument("--checkout", type=Path, default=CHECKOUT, help="the files of another release")
    parser.add_argument("--python", default=sys.executable, help="an interpreter with the packages of that release")
    given = parser.parse_args()
    for area, offered in extract(given.checkout, given.python).items():
        listed = entries.read(area)
        print(f"{area}: {len(entries.unlisted(listed, offered))} lines added or changed")
        entries.write(area, entries.merge(listed, offered))


if __name__ == "__main__":
    main()
