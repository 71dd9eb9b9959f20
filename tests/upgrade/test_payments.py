"""Keyed Ethereum payments across the upgrade from earlier commits.

Each commit's code writes the rows (old_payments.py), and today's `manage.py migrate` migrates them. Each test loads
the result, and retries every payment against the simulated node's pool and chain as that commit left them.
"""

import os
import pickle
import shutil
import subprocess
from collections import Counter
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
from django.db import connection
from psycopg.conninfo import make_conninfo

from cluster.process import python
from keys.models import KeyShare
from peers.models import SigningRequest
from peers.signing import calls
from peers.signing.history import History
from peers.signing.requests import Request
from tests.api import Api
from tests.conftest import WRITTEN_BY_MIGRATE
from tests.keys.policed import decide_waiting_call
from tests.migrated import _run
from tests.servers import EMBEDDED_FLAG
from tests.suites.scheduling import SHARED_FOLDER
from tests.upgrade import old_payments
from tests.upgrade.checkout import CHECKOUT, export, resolve
from tests.upgrade.old_payments import CHAINS, COMMITS, STATES, Caller, enter_chain
from tests.wallets.cases import NO_QUORUM, REFUSED
from tests.wallets.nodes import scripted_node
from tests.wallets.scene import FRIEND, OTHER, Scene

pytestmark = pytest.mark.long


def psql(database, text):
    url = make_conninfo(os.environ["DATABASE_URL"], dbname=database)
    _run("psql", url, "-X", "--set=ON_ERROR_STOP=1", "--file=-", text=text)


def run(command, env):
    ended = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr


@pytest.fixture(scope="module", params=COMMITS)
def commit(request):
    return request.param


@pytest.fixture(scope="module")
def old_source(commit, tmp_path_factory):
    """The old commit's folder, after its code has written database.sql and callers.pickle there."""
    old = export(resolve(commit), tmp_path_factory.mktemp("payments") / "source")
    driver = shutil.copy(old_payments.__file__, old.source / "tests/wallets/test_old_payments.py")
    own = ("DATABASE_URL", "REDIS_URL", EMBEDDED_FLAG, SHARED_FOLDER, "PYTEST_")  # it starts its own servers
    env = {name: value for name, value in os.environ.items() if not name.startswith(own)} | {"OLD_COMMIT": commit}
    run(old.command("-m", "pytest", "--tb=short", "--show-capture=no", "--basetemp=../tmp", driver), env)
    return old.source


@pytest.fixture(scope="module")
def migrated_rows(old_source):
    """A dump of the old commit's rows after today's migrations."""
    name = f"payments_{uuid4().hex}"
    url = urlsplit(os.environ["DATABASE_URL"])._replace(path=f"/{name}").geturl()
    psql("postgres", f"CREATE DATABASE {name}")
    try:
        psql(name, (old_source / "database.sql").read_text())
        owner = {"DATABASE_URL": url, "VERTEX_DB_POOL": "0"}
        run(python(CHECKOUT / "manage.py", "migrate", "--no-input"), os.environ | owner)
        skipped = [f"--exclude-table={table}*" for table in (*WRITTEN_BY_MIGRATE, "django_migrations")]
        return _run("pg_dump", url, "--data-only", "--disable-triggers", *skipped)
    finally:
        psql("postgres", f"DROP DATABASE {name} WITH (FORCE)")


@pytest.fixture
def upgraded(old_source, migrated_rows, transactional_db, settings, monkeypatch):
    """Today's scene on the migrated rows, and what the old commit has left for each chain."""
    psql(connection.settings_dict["NAME"], migrated_rows)
    token, key_id, left = pickle.loads((old_source / "callers.pickle").read_bytes())
    scene = Scene(Api(token), KeyShare.objects.get(id=key_id))
    monkeypatch.setattr(calls, "plan", scene.plan)
    monkeypatch.setattr("wallets.ethereum.chain._checked", {})
    with scripted_node() as node:
        node.script, settings.VERTEX_ETHEREUM_NODES = scene.answer, {1: node.url}
        yield scene, left


def unchanged(caller):
    """Resend each request that the caller has ever sent, and the whole batch."""
    for items, arguments in {repr(request): request for request in caller.sent}.values():
        caller.send(*items, **arguments)
    caller.send()


def alone(caller):
    for item in range(len(caller.payments)):
        caller.send(item)


def beside_a_speed_up(caller):
    transactions = [signed.transaction for signed in caller.scene.signed]
    if nonces := [each.nonce for each in transactions if f"0x{each.to.hex()}" == FRIEND]:
        caller.send_with_speed_up(nonces[-1])


def advised(caller):
    """Follow the advice of each error that the caller has ever received, before or after the upgrade."""
    advice = {(item, key, action_for(caller, error), error.get("nonce")): None for item, key, error in caller.errors}
    for item, key, action, nonce in advice:
        if action == "speed up":
            caller.speed_up(item, nonce)
        elif action == "move" or (action == "look up" and is_missing(caller, item)):
            caller.move(item, key)


def action_for(caller, error):
    """Return the most that an error allows its caller, by its own words or by its release's manual."""
    advice, code = error.get("advice"), error.get("err_code")
    if error["err_type"] == "may_be_signed":
        return "speed up"
    if advice == "check" or "see GET /wallets/payments" in error["err_msg"]:
        return "look up"
    if advice is None and caller.moves_freely:
        is_refusal = error["err_type"] in ("executor_result", REFUSED) and code != "approval_required"
        return "move" if is_refusal or code == "idempotency_key_reused" else "retry"
    return "retry" if advice in ("repeat", None) else "move"


def is_missing(caller, item):
    """Return whether the vertex lists fewer payments to an item's recipient than the caller wants."""
    recipient, scene = caller.payments[item]["to"], caller.scene
    listed = scene.api.call("GET /wallets/payments?limit=100").json()["results"]
    recipients = [each["versions"][0]["to"].lower() for each in listed if each["chain"] == scene.chain]
    return recipients.count(recipient) < [payment["to"] for payment in caller.payments].count(recipient)


RETRIES = [unchanged, alone, advised]


@pytest.mark.parametrize("mines", [False, True], ids=["pending", "mined"])
@pytest.mark.parametrize("first", RETRIES)
def test_each_payment_is_mined_once_after_the_upgrade(commit, upgraded, first, mines):
    """Only the payments that the old commit has already signed with two nonces are mined twice."""
    scene, left = upgraded
    decide_waiting_call(approve=True)
    paid, expected = {}, {}
    for chain, steps in CHAINS.items():
        pool, signing, memory = left[chain]
        enter_chain(scene, **pool | {"mines": mines})
        caller = Caller(scene, *memory)
        for row in signing:
            scene.slow = [Request(SigningRequest(**row), History())]
            scene.finish_slow(NO_QUORUM if steps is old_payments.being_signed_in_vain else None)
            caller.work()
        first(caller)
        for _ in range(3):
            for retry in [beside_a_speed_up, *RETRIES]:
                retry(caller)
            caller.work()
            scene.finalize()
            caller.work()
        recipients = Counter(recipient for _, recipient, _ in scene.paid())
        wanted = Counter(payment["to"] for payment in caller.payments)
        paid[steps.__name__] = recipients[FRIEND], recipients[OTHER]
        expected[steps.__name__] = tuple(map(max, (wanted[FRIEND], wanted[OTHER]), (STATES | COMMITS[commit])[steps]))
    assert paid == expected
