"""Tests on real vertices that each one counts a signature once, and logs it under the caller's request id."""

import json
import secrets
from collections import Counter
from typing import Any

import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families
from vertex_client import Quorum, Vertex

from tests.vertices.outside import until
from tests.vertices.peers.companies import Companies
from tests.vertices.peers.conftest import Wallets
from tests.vertices.peers.wallets import Wallet

pytestmark = pytest.mark.long


def logged(cluster: Companies, name: str, event: str, request_id: str) -> list[dict[str, Any]]:
    """Return a vertex's log lines with this event and this request id."""
    texts = (line for log in cluster.vertex(name).log_dir.glob("*.log") for line in log.read_text().split("\n")[:-1])
    lines = [json.loads(line) for line in texts if f'"request_id": "{request_id}"' in line]
    return [line for line in lines if line["event"] == event]


def until_ended(cluster: Companies, request_id: str, **expected: list[str]) -> None:
    """Wait until these vertices have logged exactly these outcomes for a request id."""

    def outcomes(name: str) -> list[str]:
        return sorted(line["outcome"] for line in logged(cluster, name, "signature_finished", request_id))

    until(lambda: {name: outcomes(name) for name in expected}, expected)


def counted(cluster: Companies, names: str) -> Counter[str]:
    """Return the counters of signatures, by texts such as `a peers done` and `a b signer done`."""
    found = Counter[str]()
    for vertex in map(cluster.vertex, names):
        answer = httpx.get(f"{vertex.url}/metrics", headers={"Authorization": vertex.metrics_token}, timeout=60)
        for family in text_string_to_metric_families(answer.raise_for_status().text):
            for each in family.samples if family.name in ("vertex_signatures", "vertex_peer_signatures") else ():
                labels = [each.labels[name] for name in ("way", "peer", "role", "outcome") if name in each.labels]
                found[" ".join([vertex.name, *labels])] = int(each.value)
    return found


def test_each_vertex_counts_a_request_once_under_its_id(cluster: Companies, wallets: Wallets) -> None:
    wallet, before = wallets("abc", 3), counted(cluster, "abc")
    alone, batch, by_peer, by_itself = (secrets.token_hex(8) for _ in range(4))
    wallet.sign(x_request_id=alone)
    until_ended(cluster, alone, a=["done"], b=["done"], c=["done"])
    requests = [wallet.body(), wallet.body(), wallet.body(key_id="11" * 32)]
    wallet["a"].user.call("POST /ed25519/batch-sign", {"sign_requests": requests}, x_request_id=batch)
    until_ended(cluster, batch, a=["done", "done", "refused"], b=["done", "done"], c=["done", "done"])
    wallet.set_policy("c", callers="")
    wallet.refusal(wallet.body(), x_request_id=by_peer)
    until_ended(cluster, by_peer, a=["refused"], b=["refused"], c=["refused"])
    wallet.refusal(wallet.body(key_id="11" * 32), x_request_id=by_itself)
    until_ended(cluster, by_itself, a=["refused"], b=[], c=[])
    until(
        lambda: [line["err_type"] for line in logged(cluster, "a", "request_finished", by_itself)],
        ["key_id_not_exists"],
    )
    expected = Counter({"a peers done": 3, "a peers refused": 3, "a c signer refused": 1})
    for name in "bc":
        expected.update({f"a {name} signer done": 3, f"{name} peers done": 3, f"{name} peers refused": 1})
        expected.update({f"{name} a caller done": 3, f"{name} a caller refused": 1})
    # The counters may have risen further, because earlier tests' counts reach the totals late.
    until(lambda: dict(expected - (counted(cluster, "abc") - before)), {})


def test_request_that_waits_for_approval_is_counted_when_it_is_signed(cluster: Companies, wallet: Wallet) -> None:
    wallet.set_rule("b", "operator_approval")
    body, request_id = wallet.body(signers=["b"]), secrets.token_hex(8)
    wallet.refusal(body, x_request_id=request_id)
    until_ended(cluster, request_id, a=["waits"], b=["waits"])
    cluster.decide("b", body)
    wallet.sign(body, x_request_id=request_id)
    until_ended(cluster, request_id, a=["done", "waits"], b=["done", "waits"])


def test_client_sends_one_id_to_all_signers_in_a_room(cluster: Companies, wallet: Wallet) -> None:
    clients = {name: Vertex(cluster.vertex(name).url, wallet[name].user.token) for name in "ab"}
    with Quorum(clients) as quorum:
        quorum.batch_sign(quorum.find(wallet.public_key), [b"one", b"two"])
    query = "SELECT request_id FROM keys_operation WHERE action = 'ed25519.batch-sign' ORDER BY created_at DESC LIMIT 1"
    [(request_id,)] = cluster.sql("a", query)
    until_ended(cluster, request_id, a=["done", "done"], b=["done", "done"])
    assert {line["way"] for line in logged(cluster, "b", "signature_finished", request_id)} == {"room"}
