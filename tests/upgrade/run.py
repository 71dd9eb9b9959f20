"""The steps of one upgrade, in their order."""

import json
import subprocess

from cluster.process import base_env
from mpc.params import VERSION as PROTOCOL
from tests.cluster.listener import Listener
from tests.upgrade.checkout import CHECKOUT
from tests.upgrade.installation import Installation
from tests.upgrade.operators import Operators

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


def upgrade_from(release, old, folder, check):
    """Fill vertices of a release, upgrade them, and use them. Raise an exception if the run can't continue."""
    with Listener() as listener, Installation(release, old, folder, listener.host) as installation:
        program = Program(installation, release, old.source, folder / "old-client")
        operators = Operators(installation, release, program.folder, check)

        _heading(f"three vertices and a relay of {release.commit} are filled")
        program.run("users.fill", "keys.fill", "policies.fill", "approvals.fill", "reshares.fill", "records.fill")
        operators.fill()

        _upgrade(installation, release, program)

        _heading(f"everything is used with the client of {release.commit}")
        operators.use_console()
        program.run("users.use", "keys.use", "policies.use", "approvals.use", "reshares.use", "records.use")
        operators.receive_webhook(listener)
        operators.use_files()

        _heading(f"the program for {release.commit} runs with today's client")
        topics = ("keys", "policies", "approvals", "reshares")
        steps = [f"{topic}.{step}" for topic in topics for step in ("fill", "use")]
        Program(installation, release, CHECKOUT, folder / "new-client").run("users.fill", *steps)

        _heading(f"vertex a goes back to {release.commit}")
        installation.go_back("a")
        operators.sign_in("a")
        program.run("mixed.gone_back")


def _upgrade(installation, release, program):
    _heading("the relay is upgraded, and keeps its Redis")
    installation.upgrade_relay()
    program.run("mixed.old_vertices")
    _heading("vertex a is upgraded")
    installation.upgrade("a")
    program.run("mixed.versions", "mixed.same_protocol" if release.protocol == PROTOCOL else "mixed.other_protocol")
    _heading("vertex b is upgraded")
    installation.upgrade("b")
    program.run("mixed.new_vertices")
    _heading("vertex c is upgraded")
    installation.upgrade("c")


def _heading(text):
    print(f"----  {text}", flush=True)
