"""The scripts and settings that the development cluster writes into its folder."""

import re
import shlex
import sys
from collections.abc import Mapping

from cluster.cluster import CHECKOUT, write_private
from cluster.process import base_env
from tests.tools.dev.cluster import SPARE, DevCluster
from tests.tools.dev.state import NAMES

# `env -i` keeps the shell's DATABASE_URL, which may belong to another project, from overriding the vertex's own.
MANAGE = """\
#!/bin/sh
folder={folder}
case $1 in {names}) ;; *) echo "usage: $0 {names} COMMAND [OPTIONS]" >&2; exit 2 ;; esac
flock --nonblock "$folder/lock" true && {{ echo "The cluster is not running. Start it with: make dev" >&2; exit 1; }}
case $2 in migrate | grant_app_role | audit_seal) file=owner.env ;; *) file=vertex.env ;; esac
file=$folder/vertices/$1/$file
shift
exec env -i PATH="$PATH" HOME="$HOME" TERM="$TERM" LANG=C.UTF-8 VERTEX_DOTENV="$file" {manage} "$@"
"""
CLIENT = """\
#!/bin/sh
exec {python} -m vertex_client --cluster {folder} "$@"
"""


def write_scripts(cluster: DevCluster) -> None:
    """Write `manage`, `client`, `example.env`, and the settings of each vertex."""
    values = {
        "folder": shlex.quote(str(cluster.run_dir)),
        "manage": shlex.join([sys.executable, str(CHECKOUT / "manage.py")]),
        "names": "|".join(NAMES),
        "python": shlex.quote(sys.executable),
    }
    for name, script in {"manage": MANAGE, "client": CLIENT}.items():
        write_private(cluster.run_dir / name, script.format(**values)).chmod(0o700)
    for vertex in cluster.vertices:
        settings = {name: value for name, value in vertex.worker_env.items() if name not in base_env()}
        write_private(vertex.directory / "vertex.env", _lines(settings))
        write_private(
            vertex.directory / "owner.env", _lines(settings | {"DATABASE_URL": cluster.owner_url(vertex.name)})
        )
    write_private(cluster.run_dir / "example.env", _example(cluster))


def _example(cluster: DevCluster) -> str:
    """Return `.env.example`, filled in for a fifth vertex that uses the cluster's servers and relay."""
    secrets = ("VERTEX_SECRET_KEY", "VERTEX_ADMIN_TOKEN", "VERTEX_MASTER_KEY")
    values = {name: cluster.state.secret(f"{SPARE} {name}") for name in secrets} | {
        "DATABASE_URL": cluster.owner_url(SPARE),
        "REDIS_URL": cluster.servers.redis_url(len(NAMES) + 1),
        "VERTEX_KEYSTORE": str(cluster.run_dir / "vertices" / SPARE / "keystore"),
        "VERTEX_RELAY_URL": cluster.relay.url,
        "VERTEX_RELAY_API_KEY": cluster.relay.api_key,
    }
    _instructions, _, example = (CHECKOUT / ".env.example").read_text().partition("\n\n")
    return re.sub(rf"(?m)^({'|'.join(values)})=.*", lambda found: _line(found[1], values[found[1]]), example)


def _lines(settings: Mapping[str, str]) -> str:
    return "".join(f"{_line(name, value)}\n" for name, value in settings.items())


def _line(name: str, value: str) -> str:
    escaped = value.replace("$", "$$")
    return f'{name}="{escaped}"' if "'" in value else f"{name}='{value}'"
