"""`python -m tests.upgrade [COMMIT…]`: tests the upgrade from these commits, by default from every release.

Prints one line for each check. Exit status: 0 if all checks held, 1 if one failed, 2 if a commit can't be tested.
"""

import argparse
import shutil
import sys
import tempfile
import time
from pathlib import Path

from tests.upgrade.checkout import CHECKOUT, Unavailable, export
from tests.upgrade.checks import Checks
from tests.upgrade.releases import RELEASES, release_of


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.upgrade", description="Test the upgrade from a release.")
    parser.add_argument("commits", nargs="*", default=[release.commit for release in RELEASES], metavar="COMMIT")
    commits = parser.parse_args().commits
    try:
        releases = [release_of(commit) for commit in commits]
        held = [_holds(release) for release in releases]
    except Unavailable as error:
        print(error, file=sys.stderr)
        return 2
    return 0 if all(held) else 1


def _holds(release):
    """Test the upgrade from one release, and return whether all checks held. Keep the logs only if one failed."""
    sys.path.append(str(CHECKOUT / "client" / "src"))  # the client is not installed
    from tests.upgrade.run import upgrade_from

    begun = time.monotonic()
    folder = Path(tempfile.mkdtemp(prefix=f"vertex-upgrade-{release.commit}-"))
    check = Checks(folder)
    try:
        old = export(release.commit, folder / "source", release.unlocked)
    except Unavailable:
        shutil.rmtree(folder)
        raise
    with check("the run reaches its end"):
        upgrade_from(release, old, folder, check)
    held, failed = check.count("ok"), check.count("FAIL")
    print(f"from {release.commit}: {held} of {held + failed} checks held, in {time.monotonic() - begun:.0f} s")
    if failed:
        print(f"logs are in {folder}: start with failures.log")
    else:
        shutil.rmtree(folder)
    return not failed


if __name__ == "__main__":
    sys.exit(main())
