"""Tests of a peer's standing: its counts, its clock, its suspension and removal, and a restore that loses these."""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from datetime import datetime

import pytest

from cluster.peers import wait_for_letterboxes
from keys.safeguards.host_changes import RECORD
from tests.faults.evidence import Vault
from tests.vertices.outside import sign, until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.conftest import Wallets
from tests.vertices.peers.wallets import Wallet, outcomes

pytestmark = pytest.mark.long

Barred = Callable[[Companies, str, str], AbstractContextManager[None]]
SetClocks = Callable[[str, float], None]


@pytest.fixture
def pair(wallets: Wallets) -> Wallet:
    """A 2-of-2 key of c and d. No other test leaves letters between these two."""
    return wallets("cd", 2)


@contextmanager
def suspended(cluster: Companies, name: str, peer: str) -> Iterator[None]:
    cluster.admins[name].ok(f"POST /peers/{peer}/suspend", {})
    try:
        yield
    finally:
        cluster.admins[name].ok(f"POST /peers/{peer}/resume", {})
        wait_for_letterboxes(cluster, [cluster.vertex(name)])


@contextmanager
def removed(cluster: Companies, name: str, peer: str) -> Iterator[None]:
    cluster.admins[name].ok(f"DELETE /peers/{peer}?despite_keys=true")
    try:
        yield
    finally:
        cluster.accept(name, peer)


@pytest.fixture(params=[suspended, removed])
def barred(
    request: pytest.FixtureRequest, cluster: Companies, wallets: Wallets, generated: dict[object, Wallet]
) -> Iterator[Barred]:
    """`suspended` or `removed`. A removal takes the peer out of all policies, so all keys get theirs again."""
    yield request.param
    if request.param is removed:
        for wallet in generated.values():
            if {"c", "d"} <= wallet.parties.keys():
                cluster.open(wallet)


def test_initiator_that_bars_a_peer_ends_the_call_that_waits_for_it(
    cluster: Companies, pair: Wallet, barred: Barred
) -> None:
    pair.set_rule("d", "operator_approval")
    call = pair.begin(body := pair.body(), at="c")
    cluster.until_waiting(call, "d")
    with barred(cluster, "c", "d"):
        error = call.error()
        assert error["err_type"] == "executor_result"
        assert error.get("peers") == ([{"name": "d", "outcome": "suspended"}] if barred is suspended else None)
        assert pair.refusal(new := pair.body(), at="c")["err_type"] == "executor_result"
        assert pair.attempts(new, at="c") == []
        pair.set_policy("d")
        pair.verify({"msg": "616263"}, sign([pair["c"], pair["d"]]))
    assert pair.released(body) == ""
    pair.sign(at="c")


def test_invited_vertex_that_bars_a_peer_ends_its_decisions(cluster: Companies, pair: Wallet, barred: Barred) -> None:
    pair.set_rule("d", "operator_approval")
    pair.refusal(body := pair.body(), at="c")
    decision = cluster.until_decision_is("d", body, "proposed")
    with barred(cluster, "d", "c"):
        assert cluster.decisions("d", body) == {decision: "void"}
        assert cluster.admins["d"].call(f"POST /decisions/{decision}/approve", {}).status == 400
        until(lambda: outcomes(pair.refusal(body, at="c")), {"d": "unreachable"})
        assert [party.key["state"] for party in pair.parties.values()] == ["active"] * 2
    assert outcomes(pair.refusal(body, at="c")) == {"d": "approval" if barred is suspended else "refused"}
    pair.set_policy("d")
    pair.sign(body, at="c")


def test_both_sides_count_requests_and_record_the_last_contact(cluster: Companies, pair: Wallet) -> None:
    sides = (("c", "d", "invited"), ("d", "c", "asked"))

    def counts() -> list[Counter[str]]:
        return [Counter(cluster.peer(name, peer)[side]) for name, peer, side in sides]

    def until_counted(**added: int) -> None:
        until(lambda: [now - then for now, then in zip(counts(), before, strict=True)], [Counter(added)] * 2)

    until(lambda: cluster.sql("d", "SELECT FROM keys_protocolsession WHERE kind = 'sign' AND finished_at IS NULL"), [])
    [(begun,)] = cluster.sql("c", "SELECT now()")  # first, because any letter after the reset can be the recorded one
    for name in "cd":
        cluster.sql(name, "UPDATE peers_activity SET last_contact = NULL")
    before = counts()
    for _ in range(2):
        pair.sign(at="c")
    until_counted(done=2)
    pair.set_policy("d", callers="")
    pair.refusal(pair.body(), at="c")
    until_counted(done=2, refused=1)
    for name, peer, _ in sides:
        assert datetime.fromisoformat(cluster.peer(name, peer)["last_contact"]) > begun


@pytest.mark.parametrize("ahead", [-300, 300])
def test_clocks_five_minutes_apart_sign(wallet: Wallet, set_clocks: SetClocks, ahead: int) -> None:
    set_clocks("b", ahead)
    wallet.sign(wallet.body(signers=["b"]))
    wallet.sign(wallet.body(signers=["a"]), at="b")


@pytest.mark.parametrize("ahead", [-3_600, 3_600])
def test_clocks_an_hour_apart_are_named(cluster: Companies, wallet: Wallet, set_clocks: SetClocks, ahead: int) -> None:
    failed = cluster.peer("a", "b")["invited"]["failed"]
    refused = cluster.peer("b", "a")["letters_refused"].get("clock", 0)
    set_clocks("b", ahead)
    error = wallet.refusal(wallet.body(signers=["b"]))
    assert (error["err_type"], outcomes(error)["b"]) == ("executor_result", "clock")
    assert "b has a clock" in error["err_msg"]
    assert cluster.peer("a", "b")["invited"]["failed"] == failed + 1
    until(lambda: cluster.peer("b", "a")["letters_refused"].get("clock", 0) > refused, True)
    wallet.sign()


def test_vertex_stops_itself_if_a_restore_has_lost_a_suspension(cluster: Companies, pair: Wallet) -> None:
    admin, vertex = cluster.admins["d"], cluster.vertex("d")
    journal = Vault.at("d", vertex.keystore, vertex.master_key).journal
    vertex.kill("listen")  # workers write the mark without it
    copy = cluster.databases.copy("d", "before")
    until(lambda: admin.call("POST /peers/c/suspend", {}).status, 200)  # the copy has ended its connections
    [(suspension,)] = cluster.sql(
        "d", "SELECT hash FROM audit_event WHERE action = 'peer.suspended' ORDER BY seq DESC LIMIT 1"
    )
    until(lambda: suspension in (journal.read(RECORD) or b""), True)
    with cluster.killed("d"):
        cluster.databases.put_back("d", copy)
        cluster.use_moved_clock("d")
    try:
        until(lambda: admin.ok("GET /admin/stop")["stopped_by"], "system")
        assert cluster.peer("d", "c")["state"] == "active"
        stopped = [{"name": "d", "outcome": "refused", "err_type": "vertex_stopped"}]
        until(lambda: pair.refusal(pair.body(), at="c")["peers"], stopped)
    finally:
        admin.call("POST /admin/start", {})
        cluster.until_reachable(pair, "d")
