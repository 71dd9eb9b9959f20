"""Tests that follow the first examples of docs/use/policies.md and docs/use/ethereum.md, as a reader would."""

import json
import re
import shlex
import sys

from cluster.cluster import CHECKOUT, Cluster
from cluster.peers import listed
from tests import packages
from tests.ethereum.accounts import Account, ether
from tests.ethereum.chain import ETHER, Chain
from tests.ethereum.conftest import NewAccount
from tests.ethereum.programs import Project

RECIPIENT = "0x" + "35" * 20
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.DOTALL | re.MULTILINE)
PYTHON = shlex.quote(sys.executable)
# The shell's commands for a block of each language, other than `sh`.
COMMANDS = {"json": "echo {} > rule.json\n", "python": PYTHON + " -c {} || exit\n", "text": ""}


def test_hot_wallet_pays_and_refuses_as_the_guide_shows(cluster: Cluster, chain: Chain, project: Project) -> None:
    packages.need("jq")
    account, before = Account.generate(cluster), chain.balance(RECIPIENT)
    account.describe_as_example(project.folder, address=account.address, wallet_url=account.url)
    blocks = BLOCK.findall((CHECKOUT / "docs/use/policies.md").read_text().split("\n## ")[1])
    script = f'exec 2>&1; vertex-client() {{ {PYTHON} -m vertex_client "$@"; }}\n'
    script += "".join(code if kind == "sh" else COMMANDS[kind].format(shlex.quote(code)) for kind, code in blocks)

    output = project.run("bash", "-c", script.replace("http://127.0.0.1:8545", chain.url))

    shown = "".join(code for kind, code in blocks if kind == "text")
    rest = output
    for part in filter(None, re.split(r"\w*…|\n", shown)):  # an ellipsis stands for ids and for omitted text
        _, found, rest = rest.partition(part)
        assert found, f"{part!r} is missing in:\n{output}"
    assert (chain.nonce(account.address), chain.balance(RECIPIENT) - before) == (3, 7 * ETHER // 10)
    assert ("USDC", 6) in [(each["name"], each["decimals"]) for each in listed(cluster.vertex("b"), "/address-book")]


def test_retry_with_curl_pays_once(new_account: NewAccount, chain: Chain, project: Project) -> None:
    packages.need("curl")
    account = new_account(assets=[ether(max_per_day=10 * ETHER)])
    (_, script), *_ = BLOCK.findall((CHECKOUT / "docs/use/ethereum.md").read_text().partition("## Pay once")[2])
    output = project.run("sh", "-ec", script, WALLET_URL=account.url, ADDRESS=account.address)
    paid, retried, refused = map(json.loads, output.splitlines())
    assert chain.receipt(paid["result"])["status"] == "0x1"
    assert (retried, chain.nonce(account.address)) == (paid, 1)
    assert refused["error"]["data"]["err_type"] == "policy_validation_failed"
