"""The steps of one upgrade, in their order.

A release stores data. Then all its processes stop, and today's code starts on that data. The last release must also
work beside today's code, so it can be upgraded one vertex at a time instead.
"""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial

import psycopg

from cluster.process import base_env
from tests.upgrade.checkout import CHECKOUT, Checkout
from tests.upgrade.checks import until
from tests.upgrade.companies import Companies
from tests.upgrade.ledgers import Ledgers
from tests.upgrade.mixed import Mixed
from tests.upgrade.open_reshares import OpenReshares
from tests.upgrade.operators import Operators
from tests.upgrade.peers import Peers
from tests.upgrade.plans import Plans, migrate_comparing_statements
from tests.upgrade.wallet import Wallet
from tests.vertices.listener import Listener
from tests.vertices.outside import in_parallel
from tests.wallets.nodes import scripted_node

STAGE_TIMEOUT = 1800
TOPICS = ("users", "keys", "policies", "approvals", "reshares", "records")


class Program:
    """The program of `tests/upgrade/program`, with the client and the Python of a checkout."""

    def __init__(self, installation, checkout, dialect, folder):
        self.installation, self.python, self.folder = installation, checkout.python, folder
        paths = checkout.source / "client" / "src", CHECKOUT, CHECKOUT / "client" / "src"
        self.env = base_env() | {"PYTHONPATH": ":".join(map(str, paths))}
        vertices = {vertex.name: [vertex.url, vertex.admin_token] for vertex in installation.vertices}
        self.setup = {"dialect": dialect, "client": str(checkout.source), "vertices": vertices}
        self.setup["webhook_host"] = installation.vertex("a").settings["VERTEX_WEBHOOK_HOSTS"]
        folder.mkdir(exist_ok=True)

    def run(self, *steps):
        """Run steps of the program, such as `keys.fill`. They print their own checks.

        Meanwhile, the operators approve its reshares.
        """
        (self.folder / "setup.json").write_text(json.dumps(self.setup))
        command = [self.python, "-m", "tests.upgrade.program", *steps]
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(
                subprocess.run, command, env=self.env, cwd=self.folder, timeout=STAGE_TIMEOUT, check=True
            )
            while wait([running], timeout=1).not_done:
                self.installation.approve_reshares()
        running.result()


def upgrade_from(release, old, folder, check, *, one_by_one):
    """Fill vertices of a release, upgrade them, and use them. Raise an exception if the run can't continue."""
    with Listener() as listener, scripted_node() as node:
        settings = {"VERTEX_WEBHOOK_HOSTS": listener.host, "VERTEX_ETHEREUM_NODES": f"1={node.url}"}
        with Companies(release, old, folder, settings=settings) as installation:
            upgrade = Upgrade(installation, listener, node, check)
            backup = upgrade.back_up_database() if one_by_one else None
            upgrade.fill()
            if one_by_one:
                upgrade.upgrade_one_by_one()
                upgrade.use()
                upgrade.use_old_client()
                upgrade.restore_database(backup)
            else:
                upgrade.upgrade_all()
                upgrade.use()


class Upgrade:
    """The stages of a run, and the things that the release has stored."""

    def __init__(self, installation, listener, node, check):
        self.installation, self.release, self.listener, self.check = installation, installation.release, listener, check
        self.folder = installation.run_dir / "program"
        self.operators = Operators(installation, self.folder, check)
        self.wallet = Wallet(installation, node, check)
        self.plans = Plans(installation, check)
        self.ledgers = Ledgers(installation, self.folder, check)
        self.open_reshares = OpenReshares(installation, check)

    def back_up_database(self):
        """Return the name of a copy of b's database from before its first user and key."""
        self.installation.stop("b")
        copy = self.installation.databases.copy("b", "first")
        self.installation.start_again("b")
        return copy

    def fill(self):
        _heading(f"three vertices and a relay of {self.release.commit} are filled")
        program = Program(self.installation, self.installation.old, self.release.dialect, self.folder)
        program.run(*(f"{topic}.fill" for topic in TOPICS), "shared.fill")
        self.peers = Peers(self.installation, self.folder, self.check)
        if self.release.has_peers:
            self.peers.fill()
            self.plans.fill()
        self.operators.fill()
        if self.release.has_peers:
            self.wallet.fill()  # after the log was sealed, because some releases recorded payments only there
        if self.release.has_ledger:
            self.ledgers.fill(program)
        self.open_reshares.fill()

    def upgrade_all(self):
        _heading("all vertices and the relay stop, and are upgraded")
        installation = self.installation
        installation.stop("a", "b", "c")
        installation.upgrade_relay()
        in_parallel(self._migrate_a, partial(installation.migrate, "b"), partial(installation.migrate, "c"))
        installation.start_again("a", "b")
        self.open_reshares.withdraw()
        installation.start_again("c")
        if self.release.has_ledger:
            self.ledgers.use_kit()

    def upgrade_one_by_one(self):
        mixed = Mixed(self.installation, self.peers, self.check)
        _heading("the relay and a are upgraded, and work with b")
        self.installation.stop("a")
        self.installation.upgrade_relay()
        self.installation.migrate("a")
        self.installation.start_again("a")
        self.open_reshares.withdraw()
        mixed.sign_and_generate()
        mixed.refuse_reshares()
        self.ledgers.use_kit()
        _heading("c is upgraded, and reshares with a while b is absent")
        self.installation.upgrade("c")
        mixed.leave_out_old_vertex()
        self.plans.assert_move_ends()
        self.ledgers.check_alarms()
        _heading("b is upgraded")
        self.installation.upgrade("b")
        mixed.repeat_reshares()

    def _migrate_a(self):
        if self.release.has_peers:
            migrate_comparing_statements(self.installation, "a", self.check)
        else:
            self.installation.migrate("a")

    def use(self):
        _heading("everything is used with today's client")
        self.open_reshares.use()
        if self.release.has_peers:
            self.wallet.use()
            self.plans.use()
        else:
            self.peers.fill()
        self.peers.use()
        if self.release.has_ledger:
            self.ledgers.use()
        self.operators.use_console()
        program = Program(self.installation, Checkout(CHECKOUT, sys.executable), "Decisions", self.folder)
        program.run(*(f"{topic}.use" for topic in TOPICS))
        self.operators.receive_webhook(self.listener)
        self.operators.use_files()
        self.ledgers.check_alarms()

    def use_old_client(self):
        _heading(f"the client of {self.release.commit} works with today's vertices")
        folder = self.folder.with_name("old-client")
        program = Program(self.installation, self.installation.old, self.release.dialect, folder)
        program.run("users.fill", "keys.fill", "approvals.fill", "reshares.fill")

    def restore_database(self, backup):
        installation, databases = self.installation, self.installation.databases

        def column(query):
            with psycopg.connect(installation.owner_url("b")) as connection:
                return {value for (value,) in connection.execute(query)}

        with self.check("after a restore from before the first key, the keystore brings back every share"):
            until(lambda: "identity-keys" in column("SELECT job FROM keys_finishedcatchup"), True)
            installation.stop("b")
            active = "SELECT id FROM keys_keyshare WHERE state = 'active'"
            shares = column(active)
            assert column(f"{active} AND activated_at < (SELECT max(applied) FROM django_migrations)")
            databases.put_back("b", backup)
            installation.migrate("b")
            installation.start_again("b")
            # A share is `retiring` if the receipts of an aborted attempt are lost, and it still signs.
            until(lambda: shares - column("SELECT id FROM keys_keyshare WHERE state IN ('active', 'retiring')"), set())
            print("b's shares:", column("SELECT state || ': ' || count(*) FROM keys_keyshare GROUP BY state"))


def _heading(text):
    print(f"----  {text}", flush=True)
