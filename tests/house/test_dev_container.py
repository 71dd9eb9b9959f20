"""Tests that the dev container can run CI, although its user is not root."""

from tests.packages import PACKAGES
from tests.suites.table import CHECKOUT


def test_image_has_every_package_that_ci_and_the_manual_need():
    words = set((CHECKOUT / ".devcontainer/Dockerfile").read_text().split())
    assert {"npm", *(package.name for package in PACKAGES if not package.only_suite)} - words == set()
