"""Tests in which unchanged programs use one key: first as 2 of 3, and then as 3 of 5. The chain is the judge.

The tests share that key, and those of the smaller quorum must run first. Each can run alone.
"""

import json
import re
import shutil
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from cluster.cluster import Cluster
from tests.ethereum.accounts import Account, dollars, ether
from tests.ethereum.chain import DOLLAR, ETHER, Chain, keccak256, new_address
from tests.ethereum.programs import Installed, Project

CLIENTS = Path(__file__).parent / "clients"
COMMANDS = {
    "web3.py": ("python", "web3_client.py"),
    "viem": ("node", "viem_client.mjs"),
    "ethers": ("node", "ethers_client.mjs"),
}
AMOUNT = 125 * DOLLAR
APPROVE_ABOVE, MAX_AMOUNT = 10_000 * DOLLAR, 50_000 * DOLLAR
ZERO = "0x" + "00" * 20


@dataclass(frozen=True)
class Scene:
    """The key's account, its token, and a recipient that has nothing yet. `sender` is the address that pays."""

    account: Account
    chain: Chain
    project: Project
    token: str
    sender: str
    recipient: str

    @property
    def received(self) -> int:
        return self.chain.balance(self.recipient, self.token)

    @property
    def quorum(self) -> tuple[int, int]:
        key = self.account.ask(f"GET /keys/{self.account.shares['a'].public_key}")
        return key["threshold"], key["num_parties"]

    def run(self, client: str, action: str, amount: int = AMOUNT, **more: str) -> Any:
        """Run a program of `clients/`. Return its result, or the data of a refusal."""
        wallet = {"WALLET_URL": self.account.url, "ADDRESS": self.sender, "RECIPIENT": self.recipient}
        chain = {"NODE_URL": self.chain.url, "BANK": self.chain.bank, "TOKEN": self.token}
        return json.loads(self.project.run(*COMMANDS[client], action, amount, **wallet, **chain, **more))

    def cast(self, *words: str) -> str:
        """Run a command of cast for a transfer of the token."""
        transfer = [self.token, "transfer(address,uint256)", self.recipient, AMOUNT]
        return self.project.run("cast", *words, *transfer, ETH_RPC_URL=self.account.url, ETH_FROM=self.sender)

    def send_raw(self, signed: str) -> None:
        """Check that a signed transaction was not sent yet, and give it to the chain."""
        assert self.received == 0
        self.chain.receipt(self.chain.call("eth_sendRawTransaction", signed))


@pytest.fixture(scope="class")
def deployed(cluster: Cluster, chain: Chain, programs: Installed, tmp_path_factory: pytest.TempPathFactory) -> Scene:
    """A 2-of-3 key that has deployed the token with forge, and whose rule now lists that token."""
    account, project = Account.generate(cluster), programs.project(tmp_path_factory.mktemp("story"))
    shutil.copytree(CLIENTS, project.folder, dirs_exist_ok=True)
    chain.fund(account.address)
    create = ["forge", "create", "Token", "--unlocked", "--broadcast", f"--from={account.address}"]

    account.set_rule(assets=[ether()], deploys=["0x" + keccak256(b"other code").hex()])
    assert "policy_validation_failed" in project.attempt(*create, ETH_RPC_URL=account.url).stderr
    account.set_rule(assets=[ether()], deploys=["0x" + keccak256(bytes.fromhex(programs.token.code[2:])).hex()])
    [token] = re.findall(r"Deployed to: (\w+)", project.run(*create, ETH_RPC_URL=account.url))
    assert chain.nonce(account.address) == 1

    limits = {"approve_above": APPROVE_ABOVE, "max_amount": MAX_AMOUNT, "max_per_day": 10 * MAX_AMOUNT}
    account.set_rule(assets=[ether(max_per_day=ETHER), dollars(token, **limits)], texts="readable")
    return Scene(account, chain, project, token, account.address, new_address())


@pytest.fixture(scope="class")
def reshared(deployed: Scene) -> Scene:
    """Such a key, after one call to a has made it 3 of 5. The new vertices take over the rule."""
    deployed.account.reshare("abcde", 3)
    return deployed


@pytest.fixture(scope="class")
def safe(reshared: Scene, programs: Installed) -> str:
    """A Safe that needs both of its owners, the key and the bank. The key has paid dollars into it."""
    chain, run = reshared.chain, reshared.project.run
    singleton, factory = (chain.deploy(programs.safe(name)) for name in ("Safe", "SafeProxyFactory"))
    signature = "setup(address[],uint256,address,bytes,address,address,uint256,address)"
    setup = run("cast", "calldata", signature, f"[{reshared.sender},{chain.bank}]", 2, ZERO, "0x", ZERO, ZERO, 0, ZERO)
    creation = run("cast", "calldata", "createProxyWithNonce(address,bytes,uint256)", singleton, setup, 0)
    safe = chain.send(to=factory, data=creation)["logs"][0]["address"]
    replace(reshared, recipient=safe).cast("send", "--unlocked")
    return str(safe)


class TestTwoOfThree:
    @pytest.fixture
    def scene(self, deployed: Scene) -> Scene:
        assert deployed.quorum == (2, 3)
        return replace(deployed, recipient=new_address())

    def test_forge_has_deployed_the_token(self, scene: Scene) -> None:
        assert scene.chain.balance(scene.sender, scene.token) == 10**9 * DOLLAR

    def test_web3_pays(self, scene: Scene) -> None:
        assert (scene.run("web3.py", "pay"), scene.received) == (1, AMOUNT)

    def test_web3_signs_a_transaction_without_sending_it(self, scene: Scene) -> None:
        scene.send_raw(scene.run("web3.py", "sign_transaction"))
        assert scene.received == AMOUNT

    def test_web3_signs_a_text(self, scene: Scene) -> None:
        assert scene.run("web3.py", "sign_text") == scene.sender

    def test_token_accepts_a_permit_that_web3_signs(self, scene: Scene) -> None:
        scene.chain.send(to=scene.token, data=scene.run("web3.py", "permit"))
        assert scene.chain.read(scene.token, "allowance(address,address)", scene.sender, scene.recipient) == AMOUNT


class TestThreeOfFive:
    @pytest.fixture
    def scene(self, reshared: Scene) -> Scene:
        assert reshared.quorum == (3, 5)
        return replace(reshared, recipient=new_address())

    def test_viem_pays_from_the_same_address(self, scene: Scene) -> None:
        before = scene.chain.balance(scene.sender, scene.token)
        assert (scene.run("viem", "pay"), scene.received) == ("success", AMOUNT)
        assert scene.chain.balance(scene.sender, scene.token) == before - AMOUNT

    def test_ethers_sends_three_payments_in_one_batch(self, scene: Scene) -> None:
        assert (scene.run("ethers", "batch"), scene.received) == ([3], 3 * AMOUNT)

    def test_cast_sends(self, scene: Scene) -> None:
        scene.cast("send", "--unlocked")
        assert scene.received == AMOUNT

    def test_cast_signs_a_transaction_without_sending_it(self, scene: Scene) -> None:
        scene.send_raw(scene.cast("mktx", "--ethsign"))
        assert scene.received == AMOUNT

    def test_safe_executes_a_transaction_that_the_key_signs_as_an_owner(self, scene: Scene, safe: str) -> None:
        assert (scene.run("ethers", "safe", SAFE=safe), scene.received) == (1, AMOUNT)
        assert scene.chain.balance(safe, scene.token) == 0

    def test_token_accepts_the_authorization_of_an_x402_client(self, scene: Scene) -> None:
        settled = scene.run("viem", "x402")
        assert (settled.get("success"), settled.get("payer"), scene.received) == (True, scene.sender, AMOUNT), settled

    @pytest.mark.parametrize(("client", "action"), [("web3.py", "permit"), ("viem", "x402"), ("ethers", "safe")])
    def test_typed_data_above_the_highest_amount_is_refused(
        self, scene: Scene, safe: str, client: str, action: str
    ) -> None:
        refusal = scene.run(client, action, MAX_AMOUNT + 1, SAFE=safe)
        assert (refusal["err_type"], scene.account.decide(refusal)) == ("policy_validation_failed", "")

    def test_payment_above_the_limit_is_made_once_after_the_approvals(self, scene: Scene) -> None:
        amount, nonce, approved = APPROVE_ABOVE + 1, scene.chain.nonce(scene.sender), ""
        while (answer := scene.run("viem", "pay", amount)) != "success":
            assert (answer["err_type"], scene.received) == ("policy_validation_failed", 0)
            vertices = scene.account.decide(answer)
            assert vertices, answer
            assert not set(vertices) & set(approved), "operators are asked twice"
            approved += vertices
        assert len(approved) >= 3
        assert scene.run("viem", "pay", amount)["err_code"] == "duplicate_payment"
        assert scene.run("viem", "pay", amount + 1)["err_type"] == "policy_validation_failed"
        assert (scene.received, scene.chain.nonce(scene.sender)) == (amount, nonce + 1)

    def test_derived_account_pays(self, scene: Scene) -> None:
        key_id = scene.account.ask(f"GET /keys/{scene.account.shares['a'].public_key}")["key_id"]
        derived = scene.account.ask(f"POST /keys/{key_id}/accounts", {"derivation_path": [0, 7]})["address"]
        scene.chain.fund(derived)
        replace(scene, recipient=derived).cast("send", "--unlocked")
        assert (replace(scene, sender=derived).run("web3.py", "pay"), scene.received) == (1, AMOUNT)
        assert (scene.chain.nonce(derived), scene.chain.balance(derived, scene.token)) == (1, 0)
