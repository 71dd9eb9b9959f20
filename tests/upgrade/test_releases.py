"""The upgrade from each release, and from 0.7.0, with which reshares are refused, also one vertex at a time."""

import re
import subprocess

import pytest

from tests.upgrade.checkout import export, resolve
from tests.upgrade.checks import Checks
from tests.upgrade.releases import RELEASES
from tests.upgrade.run import upgrade_from

pytestmark = pytest.mark.long


def django_of(old):
    return subprocess.check_output(old.command("-c", "import django; print(django.__version__)"), text=True).strip()


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.commit)
def test_data_of_a_release_opens_whole_after_the_upgrade(release, tmp_path):
    assert_upgrade_works(release, tmp_path, one_by_one=False)


@pytest.mark.parametrize(
    "release", [each for each in RELEASES if each.commit == "88b939e2"], ids=lambda release: release.commit
)
def test_outdated_release_works_beside_this_one_until_all_have_upgraded(release, tmp_path):
    assert_upgrade_works(release, tmp_path, one_by_one=True)


def assert_upgrade_works(release, tmp_path, *, one_by_one):
    check = Checks(tmp_path)
    old = export(resolve(release.commit), tmp_path / "source", release.unlocked)
    assert django_of(old) == re.search(r"^django==(\S+)", (old.source / "requirements.lock").read_text(), re.M)[1]
    upgrade_from(release, old, tmp_path, check, one_by_one=one_by_one)
    assert not check.count("FAIL"), (tmp_path / "failures.log").read_text()
    assert check.count("ok") > 50
