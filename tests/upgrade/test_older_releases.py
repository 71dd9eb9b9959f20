"""The upgrades that test_releases.py leaves out. They have their own suite, because each takes several minutes."""

import pytest

from tests.upgrade.releases import RELEASES
from tests.upgrade.test_releases import assert_upgrade_works

pytestmark = pytest.mark.long


@pytest.mark.parametrize("release", RELEASES[:-2], ids=lambda release: release.commit)
def test_programs_and_data_of_a_release_work_after_the_upgrade_and_back(release, tmp_path):
    assert_upgrade_works(release, True, tmp_path)
