"""The steps of one upgrade, in their order."""

import json
import subprocess
from contextlib import ExitStack

from cluster.process import base_env
from mpc.params import VERSION as PROTOCOL
from tests.upgrade.checkout import CHECKOUT
from tests.upgrade.checks import until
from tests.upgrade.decisions import approve_across_upgrade, upgrade_comparing_statements
from tests.upgrade.installation import Installation
from tests.upgrade.ledgers import Ledgers
from tests.upgrade.moves import MovingKey
from tests.upgrade.operators import Operators
from tests.upgrade.peers import Peers
from tests.upgrade.quorum_changes import change_quorums
from tests.upgrade.releases import RELEASES
from tests.vertices.listener import Listener

STAGE_TIMEOUT = 1800


class Program:
    """The program of `tests/upgrade/program`, run by the release's Python with the client in the checkout `client`."""

    def __init__(self, installation, release, client, folder):
        self.python, self.folder = installation.old.python, folder
        self.env = base_env() | {"PYTHONPATH": f"{client / 'client' / 'src'}:{CHECKOUT}"}
        folder.mkdir()
        vertices = {vertex.name: [vertex.url, vertex.admin_token] for vertex in installation.vertices}
        setup = {"dialect": release.dialect, "client": str(client), "vertices": vertices}
        setup["webhook_host"] = installation.vertex("a").settings["VERTEX_WEBHOOK_HOSTS"]
        (folder / "setup.json").write_text(json.dumps(setup))

    def run(self, *steps):
        """Run steps of the program, such as `keys.fill`. They print their own checks."""
        command = [self.python, "-m", "tests.upgrade.program", *steps]
        subprocess.run(command, env=self.env, cwd=self.folder, timeout=STAGE_TIMEOUT, check=True)


def upgrade_from(release, old, folder, check, way_back=True):
    """Fill vertices of a release, upgrade them, and use them. Raise an exception if the run can't continue."""
    if way_back and release.has_peers:
        _heading(f"a key of four vertices of {release.commit} changes its quorum during their upgrades")
        change_quorums(release, old, folder / "quorum-changes", check)
        approve_across_upgrade(release, old, folder / "open-move", check)
    with (
        Listener() as listener,
        Installation(release, old, folder, listener.host) as installation,
        ExitStack() as stack,
    ):
        program = Program(installation, release, old.source, folder / "old-client")
        operators = Operators(installation, release, program.folder, check)

        _heading(f"three vertices and a relay of {release.commit} are filled")
        program.run("users.fill", "keys.fill", "policies.fill", "approvals.fill", "reshares.fill", "records.fill")
        program.run("shared.fill")
        operators.fill()

        peers = Peers(installation, program.folder, check)
        if release.has_peers:
            peers.without_c()
            peers.begin_plan()
        ledgers = stack.enter_context(Ledgers(installation, program.folder, check)) if release.has_ledger else None
        if ledgers:
            ledgers.fill()
        _upgrade(installation, release, program, peers, ledgers)
        if ledgers:
            ledgers.use()

        _heading(f"everything is used with the client of {release.commit}")
        operators.use_console()
        program.run("users.use", "keys.use", "policies.use", "approvals.use", "reshares.use", "records.use")
        operators.receive_webhook(listener)
        operators.use_files()
        if not way_back:
            return

        # This comes before any new reshare, because a release can't start with reshares of a later protocol.
        _heading(f"vertex a goes back to {release.commit}")
        with check("the migrations are reversed, and the release starts"):
            installation.go_back("a")
        operators.sign_in("a")
        program.run("mixed.gone_back")

        _heading(f"vertex a is upgraded again, and the program for {release.commit} runs with today's client")
        installation.upgrade("a")
        if release.has_peers:
            peers.sign_through_each()
        else:
            peers.after_way_back()
        topics = ("keys", "policies", "approvals", "reshares")
        steps = [f"{topic}.{step}" for topic in topics for step in ("fill", "use")]
        Program(installation, release, CHECKOUT, folder / "new-client").run("users.fill", *steps)


def _upgrade(installation, release, program, peers, ledgers):
    moving = MovingKey(installation, release, peers.check) if release.has_peers else None
    _heading("vertex a stops, and the relay is upgraded on the same Redis")
    # So b and c return to their rooms with the old code, and a with today's.
    installation.vertex("a").stop()
    installation.upgrade_relay()
    until(lambda: [installation.vertex(name).ready for name in "bc"], [True, True])
    program.run("mixed.old_vertices")
    _heading("vertex a is upgraded")
    if release.has_peers:
        upgrade_comparing_statements(installation, "a", peers.check)
    else:
        installation.upgrade("a")
    if release in RELEASES:  # a later commit can have today's version
        program.run("mixed.versions")
    program.run("mixed.same_protocol" if release.protocol == PROTOCOL else "mixed.other_protocol")
    if release.has_peers:
        peers.sign_through_each()
        peers.finish_plan()
        moving.move_through_new_vertex()
    if ledgers:
        ledgers.with_old_peer()
    _heading("vertex b is upgraded")
    installation.upgrade("b")
    program.run("mixed.new_vertices")
    if release.has_peers:
        moving.move_through_old_vertex()
    else:
        peers.without_c()
    if release.protocol == PROTOCOL:
        program.run("mixed.peers_and_old_vertex")
        installation.refuse_old_form("b")
        with_old_vertex = "mixed.old_vertex_is_corrected" if release.has_corrections else "mixed.old_vertex_is_refused"
        program.run("mixed.corrected_only", with_old_vertex)
        peers.sign_through_each()
    _heading("vertex c is upgraded")
    installation.upgrade("c")
    peers.with_c()


def _heading(text):
    print(f"----  {text}", flush=True)
