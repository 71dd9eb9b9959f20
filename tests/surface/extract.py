"""The surface of a checkout. Another process reads it, because it imports the checkout's code and runs its commands."""

import json
import os
import subprocess
import sys
from pathlib import Path

from tests.surface import api, client, commands, names
from tests.surface.entries import FOLDER, Surface, collect

CHECKOUT = FOLDER.parent.parent
AREAS = {
    "api": api.vertex_api,
    "relay": api.relay_api,
    "client": client.python_client,
    "commands": commands.commands,
    "settings": names.settings,
    "events": names.events,
    "tasks": names.tasks,
}
# The settings only have to load. No server is called.
SETTINGS = {
    "DJANGO_SETTINGS_MODULE": "vertex.settings",
    "DATABASE_URL": "postgresql://surface@%2Fnonexistent/surface",
    "REDIS_URL": "unix:///nonexistent",
    "VERTEX_SECRET_KEY": "this-key-only-lets-the-settings-load",
    "VERTEX_DB_POOL": "0",
    "CELERY_SKIP_CHECKS": "1",
}


def extract(checkout: Path = CHECKOUT, python: str = sys.executable) -> dict[str, Surface]:
    """Return a checkout's surface by area. `python` must have the packages that the checkout needs."""
    command = [python, "-m", __name__, str(checkout.resolve())]
    environment = {"PATH": os.environ["PATH"], **SETTINGS}
    printed = subprocess.run(command, cwd=CHECKOUT, env=environment, stdout=subprocess.PIPE, check=True).stdout
    return {area: collect(surface.items()) for area, surface in json.loads(printed).items()}


def _print_surface(checkout: Path) -> None:
    sys.path[:1] = [str(checkout), str(checkout / "client" / "src")]  # instead of the checkout of this file
    os.chdir(checkout)  # Celery puts the working directory first in `sys.path`
    import django

    django.setup()
    print(json.dumps({area: collect(lines(checkout)) for area, lines in AREAS.items()}, default=sorted))


if __name__ == "__main__":
    _print_surface(Path(sys.argv[1]))
