"""Tests that run the Ethereum programs of the README and of docs/use/ethereum.md without any change."""

import re
from pathlib import Path

import pytest

from cluster.cluster import CHECKOUT, Cluster
from cluster.example import make_example, wallet_variables
from tests.ethereum.accounts import ether
from tests.ethereum.chain import ETHER, Chain
from tests.ethereum.conftest import NewAccount
from tests.ethereum.programs import Project

GUIDE = CHECKOUT / "docs" / "use/ethereum.md"
RECIPIENT = "0x" + "35" * 20
# The interpreter of each section's first block, and the name of its file.
PROGRAMS = {
    "web3.py": ("python", "pay.py"),
    "ethers": ("node", "pay.mjs"),
    "viem": ("node", "pay.mjs"),
    "Foundry": ("sh", "pay.sh"),
}


def blocks(page: Path, heading: str) -> list[str]:
    section = page.read_text().partition(f"## {heading}\n")[2].partition("\n##")[0]
    return re.findall(r"^```\w+\n(.*?)^```$", section, re.DOTALL | re.MULTILINE)


def test_example_key_pays_up_to_its_limit(cluster: Cluster, chain: Chain, project: Project) -> None:
    example, before = make_example(cluster), chain.balance(RECIPIENT)
    [funding] = re.findall(r"^cast rpc .*", GUIDE.read_text(), re.MULTILINE)
    for amount in (6, 7):
        program = blocks(GUIDE, "web3.py")[0].replace("10**18", f"{amount} * 10**18")
        (project.folder / f"pay{amount}.py").write_text(program)
    commands = f"{funding}\npython pay6.py\npython pay7.py"
    done = project.attempt("sh", "-c", f"{wallet_variables(example)}\n{commands}", ETH_RPC_URL=chain.url)
    assert chain.balance(RECIPIENT) - before == 6 * ETHER, done.stderr
    *_, paid, refusal = done.stdout.splitlines()
    assert chain.receipt(paid)["from"] == example["address"].lower()
    assert "policy_validation_failed" in refusal
    assert "the limit of 10 test ETH a day" in refusal


def test_each_program_of_the_guide_is_tested() -> None:
    assert re.findall(r"^### (.*)", GUIDE.read_text(), re.MULTILINE) == list(PROGRAMS)


@pytest.mark.parametrize("heading", PROGRAMS)
def test_example_shows_the_refusal_and_pays_once_after_the_approval(
    heading: str, new_account: NewAccount, chain: Chain, project: Project
) -> None:
    account, before = new_account(), chain.balance(RECIPIENT)
    account.set_rule(at="a", assets=[ether(approve_above=ETHER // 2)])
    (project.folder / PROGRAMS[heading][1]).write_text(blocks(GUIDE, heading)[0])
    variables = {"WALLET_URL": account.url, "ADDRESS": account.address}

    refused = project.attempt(*PROGRAMS[heading], **variables)
    shown = refused.stdout + refused.stderr
    assert "policy_validation_failed" in shown
    assert account.shares["a"].api_key not in shown
    [decision_id] = set(re.findall(r"decision_id\W+([0-9a-f-]{36})", shown))
    assert chain.nonce(account.address) == 0

    account.decide({"decision_id": decision_id})
    assert chain.receipt(project.run(*PROGRAMS[heading], **variables))["status"] == "0x1"
    assert (chain.nonce(account.address), chain.balance(RECIPIENT) - before) == (1, ETHER)


def test_forge_deploys_the_code_whose_hash_the_guide_computes(
    new_account: NewAccount, chain: Chain, project: Project
) -> None:
    payment, code_hash, deployment = blocks(GUIDE, "Foundry")
    account = new_account(deploys=[project.run("sh", "-c", code_hash)])
    export = payment.splitlines()[0]
    output = project.run("sh", "-c", f"{export}\n{deployment}", WALLET_URL=account.url, ADDRESS=account.address)
    [token] = re.findall(r"Deployed to: (\w+)", output)
    assert chain.balance(account.address, token) == chain.read(token, "totalSupply()") > 0
