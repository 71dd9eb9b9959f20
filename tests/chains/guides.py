"""The examples in the guides for Bitcoin and Solana."""

import json
import os
import re
from contextlib import chdir
from typing import Any
from unittest.mock import patch

from cluster.cluster import CHECKOUT
from tests import packages
from tests.held_keys import HeldKey
from tests.programs import Project


def blocks(chain: str) -> dict[str, list[str]]:
    """Return the blocks of code in a chain's guide, by their language."""
    found: dict[str, list[str]] = {}
    guide = (CHECKOUT / "docs/use" / f"{chain}.md").read_text()
    for language, code in re.findall(r"^```(\w+)\n(.*?)^```$", guide, re.DOTALL | re.MULTILINE):
        found.setdefault(language, []).append(code)
    return found


def rule(chain: str, **coin: int) -> dict[str, Any]:
    """Return the guide's parameters of the rule `transfers`. `coin` replaces limits of the chain's own coin."""
    [text] = blocks(chain)["json"]
    parameters = json.loads(text)
    parameters["assets"][0] |= {name: str(limit) for name, limit in coin.items()}
    return parameters


def attach_rule(chain: str, key: HeldKey, project: Project) -> None:
    """Save the guide's rule, and run the manual's program that attaches it to the example key."""
    key.describe_as_example(project.folder)
    (project.folder / "rule.json").write_text(blocks(chain)["json"][0])
    with chdir(project.folder), patch.dict(os.environ, KEY=key.shares["a"].public_key):
        exec(blocks("policies")["python"][0], {})


def run_until_refused(chain: str, program: str, project: Project) -> str:
    """Run a program with the guide's variables, and return its output. The daily limit must end it."""
    packages.need("curl", "jq")
    done = project.attempt("sh", "-ec", blocks(chain)["sh"][0] + 'python -c "$PROGRAM"', PROGRAM=program)
    [reason] = re.findall(r"rule hot wallet \w+(: .{60})", blocks(chain)["text"][0])
    assert reason in done.stderr, done.stderr
    return done.stdout.strip()
