"""`python -m tests.upgrade [COMMIT…]`: tests the upgrade from these commits, by default from every release.

Prints one line for each check. Exit status: 0 if all checks held, 1 if one failed, 2 if a commit can't be tested.
"""

import argparse
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from tests.logs.collector import LOGS, keeping_logs
from tests.upgrade.checkout import Unavailable, export
from tests.upgrade.checks import Checks
from tests.upgrade.releases import RELEASES, release_of


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.upgrade", description="Test the upgrade from a release.")
    parser.add_argument("commits", nargs="*", default=[release.commit for release in RELEASES], metavar="COMMIT")
    commits = parser.parse_args().commits
    try:
        releases = [release_of(commit) for commit in commits]
        statuses = [keeping_logs(partial(_test, release)) for release in releases]
    except Unavailable as error:
        print(error, file=sys.stderr)
        return 2
    return max(statuses)


def _test(release):
    """Test the upgrade from one release. Return 0 if all checks held, and else 1."""
    from tests.upgrade.run import upgrade_from

    begun = time.monotonic()
    with tempfile.TemporaryDirectory(prefix=f"vertex-upgrade-{release.commit}-") as temporary:
        check = Checks(folder := Path(temporary))
        old = export(release.commit, folder / "source", release.unlocked)
        with check("the run reaches its end"):
            upgrade_from(release, old, folder, check)
        held, failed = check.count("ok"), check.count("FAIL")
        LOGS.add_folder(folder)
    print(f"from {release.commit}: {held} of {held + failed} checks held, in {time.monotonic() - begun:.0f} s")
    if failed:
        print("failures.log has the tracebacks.")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
