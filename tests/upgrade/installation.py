"""A cluster that starts with an earlier release, and whose relay and vertices can each change to today's code."""

import subprocess
from functools import partial

from cluster.cluster import MIGRATE_TIMEOUT, Cluster
from cluster.process import base_env, python
from cluster.relay import Relay
from cluster.vertex import OPERATORS, WEB, WORKER, Vertex
from tests.upgrade.checkout import CHECKOUT
from tests.upgrade.checks import until
from tests.vertices.outside import parallel_map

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
    """Vertices and a relay of a release."""

    def __init__(self, release, old, folder, parties=3, settings=None):
        super().__init__(parties, folder, settings=settings)
        self.release, self.old = release, old
        self.relay_type = partial(OldRelay, release, old)
        self.vertex_type = partial(OldVertex, release, old)

    def _migrate(self):
        settings = {
            "DATABASE_URL": self.databases.template_url,
            "REDIS_URL": self.servers.redis_url(0),
            "VERTEX_SECRET_KEY": "this-key-only-lets-the-settings-load",
            "VERTEX_APP_ROLE": self.databases.role,
            "VERTEX_DB_POOL": "0",
        }
        self._run(self.old.command("manage.py", "migrate", "--no-input", "--skip-checks"), base_env() | settings)

    def manage(self, name, *arguments, as_owner=False, status=0):
        """Run `manage.py` at a vertex, with the code that the vertex runs. Return the standard output."""
        vertex = self.vertex(name)
        command = python if vertex.upgraded else self.old.command
        owner = {"DATABASE_URL": self.owner_url(name), "VERTEX_DB_POOL": "0"} if as_owner else {}
        return self._run(command("manage.py", *arguments), vertex.worker_env | owner, status)

    def _run(self, command, env, status=0):
        ended = subprocess.run(
            command, env=env, cwd=CHECKOUT, capture_output=True, text=True, timeout=MIGRATE_TIMEOUT, check=False
        )
        with (self.run_dir / "commands.log").open("a") as log:
            print("$", *command, "\n" + ended.stdout + ended.stderr, file=log)
        assert ended.returncode == status, f"exit status {ended.returncode}: {(ended.stdout + ended.stderr)[-400:]}"
        return ended.stdout

    def upgrade_relay(self):
        """Start today's relay on the old one's port and Redis."""
        self.relay.stop()
        self.relay.upgraded = True
        self.relay.start()

    def upgrade(self, *names):
        """Stop vertices, run only `migrate`, and start today's code on the same databases, Redis and keystores."""
        self.stop(*names)
        parallel_map(names, self.migrate)
        self.start_again(*names)

    def stop(self, *names):
        for name in names:
            self.vertex(name).terminate()
        for name in names:
            self.vertex(name).stop()

    def migrate(self, name):
        self.vertex(name).upgraded = True
        self.manage(name, "migrate", "--no-input", as_owner=True)

    def start_again(self, *names):
        """Start stopped vertices, and wait until they are ready. The others may be down."""
        vertices = [self.vertex(name) for name in names]
        for vertex in vertices:
            vertex.start()
        until(lambda: bool(self.dead) or all(vertex.ready for vertex in vertices), True)
        assert not self.dead, self.dead[0].tail()
