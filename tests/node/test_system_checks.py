"""Test that Django's checks see the console's pages, which no process loads at its start."""

import subprocess
import sys

import pytest

from cluster.process import base_env
from tests.house.checkout import CHECKOUT
from tests.vertex.settings.loading import REQUIRED

PROGRAM = """
import django
from django.contrib.admin import ModelAdmin
from django.core import checks

django.setup()
ModelAdmin.save_as = "not a boolean"
print(*{message.id for message in checks.run_checks(tags=["admin"])})
"""


@pytest.mark.check
def test_admin_check_finds_a_mistake_in_a_page():
    env = base_env() | REQUIRED | {"DJANGO_SETTINGS_MODULE": "vertex.settings"}
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], cwd=CHECKOUT, env=env, text=True) == "admin.E101\n"
