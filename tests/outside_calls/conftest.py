import logging
import os

import pytest
from django.db import connection

from cluster.queries import end_connections
from tests.outside_calls.calls import Users
from tests.outside_calls.faults import try_faults  # noqa: F401
from tests.outside_calls.vertices import World
from transactions.ethereum import address_of


@pytest.fixture(scope="module")
def installed(django_db_setup, django_db_blocker, tmp_path_factory):
    """The vertices and their users, with the keys that each run finds."""
    connection.close()
    connection.close_pool()
    end_connections(os.environ["DATABASE_URL"], connection.settings_dict["NAME"])
    with django_db_blocker.unblock(), pytest.MonkeyPatch.context() as patch:
        world = World(tmp_path_factory.mktemp("keystores"), patch)
        try:
            with world.installed():
                users = Users.create(world)
            patch.setattr("tests.wallets.pool.SENDER", address_of(bytes.fromhex(users.public_keys["ecdsa"])))
            yield world, users
        finally:
            logging.disable(logging.NOTSET)
            world.close()


def pytest_terminal_summary(terminalreporter):
    reports = [each for outcome in ("passed", "failed") for each in terminalreporter.stats.get(outcome, ())]
    if lines := [text for each in reports for name, text in getattr(each, "user_properties", ()) if name == "faults"]:
        terminalreporter.section("faults tried")
        terminalreporter.line("\n".join(lines))
