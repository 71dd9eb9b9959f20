"""The upgrade from each release. CI takes the newest one, and leaves out the way back."""

import pytest

from tests.upgrade.checkout import export, resolve
from tests.upgrade.checks import Checks
from tests.upgrade.releases import RELEASES
from tests.upgrade.run import upgrade_from

CASES = [
    pytest.param(RELEASES[-1], False, id=RELEASES[-1].commit),
    *(pytest.param(each, True, id=f"{each.commit} and back", marks=pytest.mark.long) for each in RELEASES),
]


@pytest.mark.parametrize(("release", "way_back"), CASES)
def test_programs_and_data_of_a_release_work_after_the_upgrade(release, way_back, tmp_path):
    check = Checks(tmp_path)
    old = export(resolve(release.commit), tmp_path / "source", release.unlocked)
    upgrade_from(release, old, tmp_path, check, way_back)
    assert not check.count("FAIL"), (tmp_path / "failures.log").read_text()
    assert check.count("ok") > 50
