"""A cluster that starts with an earlier release, and whose relay and vertices can each change to today's code."""

import subprocess
from functools import partial

from cluster.cluster import MIGRATE_TIMEOUT, Cluster
from cluster.process import base_env, python
from cluster.relay import Relay
from cluster.vertex import OPERATORS, PROCESSES, WEB, WORKER, Vertex
from tests.upgrade.checkout import CHECKOUT

WORKER_OPTIONS = "-m celery -A vertex worker -P threads -c 64 --prefetch-multiplier 1"


class OldRelay(Relay):
    """A relay that runs the release until `upgraded` is set."""

    def __init__(self, release, old, *arguments):
        super().__init__(*arguments)
        self.release, self.old, self.upgraded = release, old, False

    def command(self, argv):
        return argv if self.upgraded else self.old.command(*self.release.relay.format(port=self.port).split())


class OldVertex(Vertex):
    """A vertex that runs the release until `upgraded` is set. Its worker always has the queues of the release."""

    def __init__(self, release, old, **fields):
        super().__init__(**fields)
        self.release, self.old, self.upgraded = release, old, False

    def command(self, process, argv):
        if process == WORKER:
            arguments = [*WORKER_OPTIONS.split(), "-Q", self.release.queues, "-n", f"{self.name}@%h"]
            return python(*arguments) if self.upgraded else self.old.command(*arguments)
        if self.upgraded:
            return argv
        if process == WEB:
            return self.old.command(*self.release.web.format(fd=argv[argv.index("--fd") + 1]).split())
        return self.old.command("manage.py", "ensure_operators" if process == OPERATORS else "listen")


class Installation(Cluster):
    """Three vertices and a relay of a release. They allow backups, and two operators decide at vertex c."""

    def __init__(self, release, old, folder, webhook_host, parties=3):
        super().__init__(parties, folder, settings={"VERTEX_WEBHOOK_HOSTS": webhook_host})
        self.old = old
        self.relay_type = partial(OldRelay, release, old)
        self.vertex_type = partial(OldVertex, release, old)

    def settings_of(self, name):
        return {"VERTEX_BACKUP": "plaintext"} | ({"VERTEX_TWO_PERSON": "1"} if name == "c" else {})

    def _migrate(self):
        settings = {
            "DATABASE_URL": self.databases.template_url,
            "REDIS_URL": self.servers.redis_url(0),
            "VERTEX_SECRET_KEY": "this-key-only-lets-the-settings-load",
            "VERTEX_APP_ROLE": self.databases.role,
            "VERTEX_DB_POOL": "0",
        }
        self._run(self.old.command("manage.py", "migrate", "--no-input"), base_env() | settings)

    def manage(self, name, *arguments, as_owner=False):
        """Run `manage.py` at a vertex, with the code that the vertex runs. Return the standard output."""
        vertex = self.vertex(name)
        command = python if vertex.upgraded else self.old.command
        owner = {"DATABASE_URL": self.owner_url(name), "VERTEX_DB_POOL": "0"} if as_owner else {}
        return self._run(command("manage.py", *arguments), vertex.worker_env | owner)

    def _run(self, command, env):
        ended = subprocess.run(
            command, env=env, cwd=CHECKOUT, capture_output=True, text=True, timeout=MIGRATE_TIMEOUT, check=False
        )
        with (self.run_dir / "commands.log").open("a") as log:
            print("$", *command, "\n" + ended.stdout + ended.stderr, file=log)
        assert ended.returncode == 0, f"exit status {ended.returncode}: {(ended.stdout + ended.stderr)[-400:]}"
        return ended.stdout

    def add_vertex(self, settings=None):
        """Start another vertex of the release. It gets no accounts for the console, which saves time."""
        self._operators = False
        return super().add_vertex(settings)

    def upgrade_relay(self):
        """Start today's relay on the old one's port and Redis."""
        self.relay.stop()
        self.relay.upgraded = True
        self.relay.start()

    def upgrade(self, name):
        """Stop a vertex, run nothing but `migrate`, and start today's code on the same database, Redis and keystore."""
        self.migrate(name)
        self.start_again(name)

    def migrate(self, name):
        vertex = self.vertex(name)
        vertex.stop()
        vertex.upgraded = True
        self.manage(name, "migrate", "--no-input", as_owner=True)

    def refuse_old_form(self, name):
        """Restart the worker of an upgraded vertex with VERTEX_CORRECTED_ONLY."""
        vertex = self.vertex(name)
        vertex.settings["VERTEX_CORRECTED_ONLY"] = "1"
        vertex.restart(WORKER)
        self.wait_ready()

    def go_back(self, name, *, migrate=True):
        """Stop an upgraded vertex, reverse the migrations that the release doesn't have, and start the release."""
        vertex = self.vertex(name)
        vertex.stop()
        for app, migration in reversed(self.old.last_migrations().items()) if migrate else ():
            self.manage(name, "migrate", "--no-input", app, migration, as_owner=True)
        vertex.upgraded = False
        self.start_again(name)

    def start_again(self, name):
        for process in PROCESSES:
            self.vertex(name).restart(process)
        self.wait_ready()


class FourCompanies(Installation):
    """Four vertices of a release, at each of which the admin token decides."""

    def __init__(self, release, old, folder):
        super().__init__(release, old, folder, "localhost", parties=4)

    def settings_of(self, name):
        return {}
