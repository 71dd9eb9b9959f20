"""Test that the curl commands of docs/reference/api.md print the answers which that page shows."""

import re

import pytest

from cluster.cluster import CHECKOUT
from tests import packages
from tests.programs import Project, env_with

pytestmark = pytest.mark.long

RANDOM = re.compile(r"[0-9a-f]{8}(…|[0-9a-f-]*)")  # an id or a signature, which the page may shorten


def blocks(language):
    return "".join(
        re.findall(rf"^```{language}\n(.*?)^```$", (CHECKOUT / "docs/reference/api.md").read_text(), re.S | re.M)
    )


def answers(text):
    return RANDOM.sub("…", text).replace("}{", "}\n{").splitlines()


def test_commands_of_the_api_guide_print_what_it_shows(cluster, wallet, tmp_path):
    packages.need("curl", "jq")
    example = {"api_key": wallet.parties["a"].user.token, "ed25519": wallet.parties["a"].key["public_key"]}
    (tmp_path / ".cluster").symlink_to(cluster.write_description(example).parent)
    printed = Project(tmp_path, env_with()).run("sh", "-ec", blocks("sh"))
    assert '"signature"' in printed
    assert answers(printed) == answers(blocks("text")), printed
