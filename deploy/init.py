"""The command that writes the files with which containers run a vertex or a relay, and those for monitoring and Helm.

It asks for values that are not given as options. In an existing directory, it changes only what its options name. If it
is interrupted, repeat it.
"""

import argparse
import sys
from pathlib import Path

from deploy.extras import copy_folder
from deploy.image import about_image
from deploy.relay import make_relay
from deploy.update import update
from deploy.vertex import make_vertex
from vertex_input.errors import InputError


def main(arguments: list[str], prog: str = "vertex init") -> int:
    """Run the command. Return its exit code."""
    options = _parser(prog).parse_args(arguments)
    try:
        lines = options.make(options)
    except (InputError, OSError) as error:
        print(f"init: {error}", file=sys.stderr)
        return 1
    except (EOFError, KeyboardInterrupt):
        print("\ninit: stopped before its end: repeat the command", file=sys.stderr)
        return 1
    print("\n".join(lines if options.make is copy_folder else [*lines, *about_image()]))
    return 0


def _parser(prog: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=prog, description=__doc__)
    kinds = parser.add_subparsers(required=True, metavar="vertex|relay|update|monitoring|charts")
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("directory", type=Path, help="a new directory for settings and secrets")
    common.add_argument("--url", help="its public address: https://host or https://host:port")

    vertex = kinds.add_parser("vertex", parents=[common], help="the node of one party")
    vertex.add_argument("--name", help="a short name for logs and pages")
    vertex.add_argument(
        "--relay",
        action="append",
        metavar="FILE",
        help="the file that a relay's operator made for this vertex; repeat it for each relay, the default first. "
        "An existing vertex adds the relay",
    )
    vertex.add_argument(
        "--remove-relay", action="append", metavar="HOST[:PORT]", help="a relay that an existing vertex no longer uses"
    )
    vertex.add_argument(
        "--default-relay", metavar="HOST[:PORT]", help="the relay that becomes the default of an existing vertex"
    )
    vertex.add_argument("--operator", action="append", help="name of an operator; repeat it for the second one")
    vertex.add_argument(
        "--uncopied", action="store_true", help="this host's disk is neither copied, snapshotted nor backed up"
    )
    vertex.set_defaults(make=make_vertex)

    relay = kinds.add_parser("relay", parents=[common], help="the server that passes messages between the parties")
    relay.add_argument(
        "--vertex",
        action="append",
        help="name of a vertex that may use the relay; repeat it for each. An existing relay adds a key for it",
    )
    relay.set_defaults(make=make_relay)

    existing = kinds.add_parser("update", help="update the directory of a vertex or a relay to this release")
    existing.add_argument("directory", type=Path)
    existing.set_defaults(make=update)

    for folder, what, page in (
        ("monitoring", "alert rules and the dashboard", "docs/run/monitoring.md"),
        ("charts", "Helm charts", "docs/run/kubernetes.md"),
    ):
        copy = kinds.add_parser(folder, help=f"write or update a copy of the {what}; files that you changed stay")
        copy.add_argument("directory", type=Path)
        copy.set_defaults(make=copy_folder, folder=folder, what=what, page=page)
    return parser
