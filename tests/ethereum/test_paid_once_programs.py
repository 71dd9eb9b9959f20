"""Tests of unchanged programs that send a payment again, by themselves or after a time-out. The chain is the judge."""

import json
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from tests.ethereum.chain import DOLLAR
from tests.ethereum.payer import Payer
from tests.ethereum.programs import Project
from tests.ethereum.proxies import Call, RpcProxy, in_turn, lose_answer, rpc_proxy, unavailable
from tests.vertices.outside import until

PAY = "eth_sendTransaction"
VIEM = Path(__file__).parent / "clients" / "viem_impatient.mjs"


@pytest.fixture
def in_dollars(payer: Payer) -> Payer:
    payer.chain.fund(payer.sender, 1_000 * DOLLAR, payer.token)
    return replace(payer, amount=100 * DOLLAR)


@pytest.fixture
def gateway(payer: Payer) -> Iterator[RpcProxy]:
    """A proxy between a program and the vertex."""
    with rpc_proxy(payer.account.url) as proxy:
        yield proxy


def forge_script(project: Project, payer: Payer, gateway: RpcProxy) -> None:
    call = ["--sig=run(address,address,uint256)", payer.token, payer.recipient, payer.amount]
    wallet = [f"--rpc-url={gateway.url}", f"--sender={payer.sender}", "--unlocked", "--broadcast"]
    project.run("forge", "script", "Pay", *call, *wallet)


def cast_send(project: Project, payer: Payer, url: str, *more: str) -> str:
    """Return what `cast send` prints: a hash, or an error."""
    wallet = [f"--rpc-url={url}", f"--from={payer.sender}", "--unlocked", "--async"]
    done = project.attempt("cast", "send", payer.recipient, f"--value={payer.amount}", *wallet, *more)
    return (done.stdout + done.stderr).strip()


def test_repetitions_of_forge_script_after_a_refusal_need_one_approval(
    project: Project, in_dollars: Payer, gateway: RpcProxy
) -> None:
    def approve_after_the_second_refusal(call: Call) -> None:
        answer = call.pass_on()
        if len(gateway.calls(PAY, in_dollars.recipient)) > 1 and "proposed" in in_dollars.decisions("a").values():
            in_dollars.approve("a")
        call.answer(answer)

    in_dollars.limit("a", approve_above=DOLLAR)
    gateway.on(PAY, approve_after_the_second_refusal)
    forge_script(project, in_dollars, gateway)
    assert len(gateway.calls(PAY, in_dollars.recipient)) >= 3
    assert (in_dollars.verdict(in_dollars.token), len(in_dollars.decisions("a"))) == ((1, 1), 1)


def test_forge_script_pays_once_after_a_lost_answer(project: Project, in_dollars: Payer, gateway: RpcProxy) -> None:
    gateway.on(PAY, in_turn(lose_answer))
    forge_script(project, in_dollars, gateway)
    assert len(gateway.calls(PAY, in_dollars.recipient)) >= 2
    assert in_dollars.verdict(in_dollars.token) == (1, 1)


def test_cast_pays_once_although_it_repeats_after_http_503(project: Project, payer: Payer, gateway: RpcProxy) -> None:
    gateway.on(PAY, in_turn(unavailable, unavailable))
    cast_send(project, payer, gateway.url)
    assert len(gateway.calls(PAY, payer.recipient)) == 3
    assert payer.verdict() == (1, 1)


def test_cast_that_is_run_again_with_other_fees_needs_one_approval(
    project: Project, payer: Payer, gateway: RpcProxy
) -> None:
    payer.limit("a", approve_above=1)
    for price in ("10gwei", "11gwei"):
        assert "-32003" in cast_send(project, payer, gateway.url, f"--gas-price={price}")
    assert len(gateway.calls(PAY, payer.recipient)) == 2  # the refusal's words make cast repeat nothing
    payer.approve("a")
    until(lambda: cast_send(project, payer, gateway.url, "--gas-price=12gwei", "--nonce=0")[:2], "0x")
    assert (payer.verdict(), len(payer.decisions("a"))) == ((1, 1), 1)


@pytest.mark.parametrize("step", ["before the nonce", "sent but not answered"])
def test_viem_pays_once_after_its_time_out(project: Project, payer: Payer, step: str) -> None:
    def viem(milliseconds: int) -> dict[str, str]:
        variables = {"WALLET_URL": payer.account.url, "ADDRESS": payer.sender, "RECIPIENT": payer.recipient}
        return dict(json.loads(project.run("node", VIEM.name, payer.amount, milliseconds, **variables)))

    shutil.copy(VIEM, project.folder)
    gate = payer.hold_at(step)
    assert viem(1_000) == {"error": "TimeoutError"}
    until(lambda: gate.reached.is_set() or viem(1_000).get("hash", False), True)
    payer.heal()
    payer.pay(after=viem(60_000).get("hash"))  # the request that timed out may have got the hash
    assert payer.verdict() == (1, 1)
