"""The upgrade from the two newest releases. CI takes the newest one, and leaves out the way back."""

import re
import subprocess

import pytest

from tests.upgrade.checkout import export, resolve
from tests.upgrade.checks import Checks
from tests.upgrade.releases import RELEASES
from tests.upgrade.run import upgrade_from

CASES = [
    pytest.param(RELEASES[-1], False, id=RELEASES[-1].commit),
    *(pytest.param(each, True, id=f"{each.commit} and back", marks=pytest.mark.long) for each in RELEASES[-2:]),
]


def django_of(old):
    return subprocess.check_output(old.command("-c", "import django; print(django.__version__)"), text=True).strip()


@pytest.mark.parametrize(("release", "way_back"), CASES)
def test_programs_and_data_of_a_release_work_after_the_upgrade(release, way_back, tmp_path):
    assert_upgrade_works(release, way_back, tmp_path)


def assert_upgrade_works(release, way_back, tmp_path):
    check = Checks(tmp_path)
    old = export(resolve(release.commit), tmp_path / "source", release.unlocked)
    assert django_of(old) == re.search(r"^django==(\S+)", (old.source / "requirements.lock").read_text(), re.M)[1]
    upgrade_from(release, old, tmp_path, check, way_back)
    assert not check.count("FAIL"), (tmp_path / "failures.log").read_text()
    assert check.count("ok") > 50
