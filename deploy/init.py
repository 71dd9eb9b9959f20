"""Generate the files to run a vertex or relay in containers, or copy the monitoring files and Helm charts.

You are prompted for any values that you don't pass as options. In an existing directory, only what you specify is
changed. If the command is interrupted, run it again.
"""

import argparse
import sys
from pathlib import Path

from vertex_input.errors import InputError

from deploy.extras import copy_folder
from deploy.image import about_image
from deploy.relay import make_relay
from deploy.update import update
from deploy.vertex import make_vertex


def main(arguments: list[str], prog: str = "vertex init") -> int:
    """Run the command. Return its exit code."""
    options = _parser(prog).parse_args(arguments)
    try:
        lines = options.make(options)
    except (InputError, OSError) as error:
        print(f"init: {error}", file=sys.stderr)
        return 1
    except (EOFError, KeyboardInterrupt):
        print("\ninit: interrupted: rerun the command", file=sys.stderr)
        return 1
    print("\n".join(lines if options.make is copy_folder else [*about_image(), *lines]))
    return 0


def _parser(prog: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=prog, description=__doc__)
    kinds = parser.add_subparsers(required=True, metavar="vertex|relay|update|monitoring|charts")
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("directory", type=Path, help="a new directory for settings and secrets")
    common.add_argument("--url", help="its public address: https://host or https://host:port")

    vertex = kinds.add_parser("vertex", parents=[common], help="set up one company's vertex")
    vertex.add_argument("--name", help="a short name for logs and pages")
    vertex.add_argument(
        "--relay",
        action="append",
        metavar="FILE",
        help="the access file from a relay's operator (repeatable, default relay first). For an existing vertex, "
        "this adds the relay",
    )
    vertex.add_argument(
        "--remove-relay", action="append", metavar="HOST[:PORT]", help="remove this relay from an existing vertex"
    )
    vertex.add_argument(
        "--default-relay", metavar="HOST[:PORT]", help="make this the default relay of an existing vertex"
    )
    vertex.add_argument("--operator", action="append", help="name of an operator; repeat it for the second one")
    copies = vertex.add_mutually_exclusive_group()
    copies.add_argument(
        "--uncopied",
        dest="copied",
        action="store_const",
        const="no",
        help="declare that this host's disk is never copied, snapshotted or backed up",
    )
    copies.add_argument(
        "--copied",
        action="store_const",
        const="yes",
        help="the disk may be copied, so reports say that erased shares may survive until operators rule that out",
    )
    vertex.add_argument(
        "--share-backups",
        metavar="DIRECTORY",
        help="keep an encrypted backup of every share in this directory, which should be mounted from another host",
    )
    vertex.add_argument(
        "--backup-key", metavar="HEX", help="public key for those backups, as printed by `vertex backup_open --new`"
    )
    vertex.add_argument(
        "--master-key-command",
        metavar="COMMAND",
        help="a program in the workers' image that prints the master key, which is then not generated or stored here",
    )
    vertex.set_defaults(make=make_vertex)

    relay = kinds.add_parser("relay", parents=[common], help="set up a relay, which forwards messages between vertices")
    relay.add_argument(
        "--vertex",
        action="append",
        help="name of a vertex that may use the relay (repeatable). For an existing relay, this adds an API key",
    )
    relay.set_defaults(make=make_relay)

    existing = kinds.add_parser("update", help="update the directory of a vertex or a relay to this release")
    existing.add_argument("directory", type=Path)
    existing.set_defaults(make=update)

    for folder, what, page in (
        ("monitoring", "alert rules and the dashboard", "docs/run/monitoring.md"),
        ("charts", "Helm charts", "docs/run/kubernetes.md"),
    ):
        copy = kinds.add_parser(folder, help=f"create or update a copy of the {what}, keeping files that you changed")
        copy.add_argument("directory", type=Path)
        copy.set_defaults(make=copy_folder, folder=folder, what=what, page=page)
    return parser
