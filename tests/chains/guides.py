"""The examples in the guides for Bitcoin and Solana."""

import json
import re
from typing import Any

from cluster.cluster import CHECKOUT


def blocks(chain: str) -> dict[str, list[str]]:
    """Return the blocks of code in a chain's guide, by their language."""
    found: dict[str, list[str]] = {}
    guide = (CHECKOUT / "docs" / f"{chain}.md").read_text()
    for language, code in re.findall(r"^```(\w+)\n(.*?)^```$", guide, re.DOTALL | re.MULTILINE):
        found.setdefault(language, []).append(code)
    return found


def rule(chain: str, **coin: int) -> dict[str, Any]:
    """Return the guide's parameters of the rule `transfers`. `coin` replaces limits of the chain's own coin."""
    [text] = blocks(chain)["json"]
    parameters = json.loads(text)
    parameters["assets"][0] |= {name: str(limit) for name, limit in coin.items()}
    return parameters
