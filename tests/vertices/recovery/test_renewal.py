"""A vertex whose keystore, database and secrets were copied renews its identity. Then the copy is started."""

import dataclasses
import re
import shutil
import subprocess
from contextlib import closing
from itertools import cycle

import httpx
import pytest

from cluster.caller import new_room
from cluster.cluster import CHECKOUT
from cluster.embedded import open_servers
from cluster.peers import make_key, wait_for_names, wait_until
from cluster.process import manage
from tests.servers import without_embedded_servers
from tests.vertices.outside import Caller, parallel_map, until
from tests.vertices.python_client import verify
from tests.vertices.recovery.companies import Companies, People

pytestmark = pytest.mark.long
MESSAGE = b"hello"


@pytest.fixture
def cluster(tmp_path):
    """The peers a, b and c, whose keys sign `MESSAGE` for a and b."""
    servers = open_servers(without_embedded_servers(), tmpfs=True)
    with closing(servers), Companies(3, tmp_path / "run", servers=servers) as started:
        started.accept_cards("ab", "ac", "ba", "bc", "ca", "cb")
        for name in "abc":
            started.people(name).set_default_policy()
        yield started


def new_key(cluster, names):
    api_keys = [cluster.people(name).api_key for name in names]
    return make_key([cluster.vertex(name) for name in names], "ed25519", api_keys=api_keys)


def ask(vertex, api_key, public_key):
    body = {"key_id": public_key, "msg": MESSAGE.hex()}
    return Caller(vertex.url, api_key).call("POST /ed25519/sign", body, prefer="wait=15")


def sign(cluster, name, public_key):
    answer = ask(cluster.vertex(name), cluster.people(name).api_key, public_key)
    assert answer.status == 200, answer.body
    verify("ed25519", public_key, MESSAGE, answer.body)


def copy_of(cluster, name):
    """Return a vertex that has this one's keystore, database and secrets. It is not started."""
    original = cluster.vertex(name)
    database = cluster.databases.copy(name, "stolen")
    places = {"directory": cluster.run_dir / "thief", "redis_url": cluster.servers.redis_url(10)}
    places["database_url"] = original.database_url.replace(database.removesuffix("_stolen"), database)
    copy = dataclasses.replace(original, **places, port=0, children={})
    shutil.copytree(original.keystore, copy.keystore, dirs_exist_ok=True)
    cluster.wait_ready()
    return copy


@pytest.fixture
def start_copy():
    started = []

    def start(copy):
        started.append(copy)
        copy.start()
        wait_until(lambda: copy.ready, "the copy", patience=120)

    yield start
    for copy in started:
        copy.stop()


def renewal(cluster):
    return cluster.people("a").call("GET /renewal")


def switch(cluster, *, between=lambda: None):
    """Prepare a's card in the console, switch to it, and let b and c accept it."""
    a = cluster.people("a")
    page = a.proposer._get("/console/renewal/")
    [token] = set(re.findall(r'name="csrfmiddlewaretoken" value="(.*?)"', page)[-1:])
    a.proposer._client.post("/console/renewal/", data={"csrfmiddlewaretoken": token, "step": "prepare"})
    between()
    until(lambda: renewal(cluster)["state"], "prepared", 120)
    a.call("POST /renewal/switch", {"was_stolen": True})
    between()
    until(lambda: renewal(cluster)["state"], "moving", 120)
    between()
    assert renewal(cluster)["peers"] == ["b", "c"]
    for name in "bc":
        cluster.people(name).call("POST /peers", {"name": "a", "card": renewal(cluster)["card"], "replace": True})
    until(lambda: renewal(cluster)["peers"], [], 120)


def kill(cluster, name):
    cluster.vertex(name).restart("worker")
    cluster.wait_ready()


def decisions_at(cluster, name):
    return sorted(cluster.column(name, "SELECT kind FROM audit_decision WHERE state = 'taken'"))


def releases(cluster):
    query = "SELECT count(*) FROM audit_event WHERE action = 'sign.released'"
    return [cluster.column(name, query) for name in "bc"]


def decide(people, route, body):
    """Let both operators agree to a call that responds with its decision."""
    until(lambda: people.send(route, body).is_success, True, pause=1)
    for decision in people.waiting():
        people.approve(decision)


def proof_at(cluster, name, public_key):
    return cluster.people(name).call(f"GET /report?key_id={public_key}")["proof"]


def refresh_in_room(vertices, api_keys, public_key):
    body = {"key_id": public_key, **new_room(len(vertices))}
    pairs = zip(vertices, api_keys, strict=True)
    return parallel_map(pairs, lambda pair: Caller(pair[0].url, pair[1]).call("POST /ed25519/refresh", body))


def test_twenty_keys_get_new_parties_although_workers_are_killed(cluster, start_copy, tmp_path):
    keys, a = [new_key(cluster, "abc") for _ in range(20)], cluster.people("a")
    for share in (share for key in keys for share in key):
        wait_for_names(share)
    public_key, old_card = keys[0][0].public_key, a.call("GET /card")["card"]
    api_keys = [cluster.people(name).api_key for name in "abc"]
    assert [answer.status for answer in refresh_in_room(cluster.vertices, api_keys, public_key)] == [200] * 3
    [refresh] = a.call("GET /reshares")["results"]
    for name in "ab":
        decide(cluster.people(name), f"POST /reshares/{refresh['rid']}/confirm-deletion", {})
    until(lambda: a.call("GET /reshares")["results"][0]["state"], "clean")
    (tmp_path / "before.jsonl").write_text(proof_at(cluster, "a", public_key))
    old_parties = {a.call(f"GET /keys/{key[0].public_key}")["keygen_id"] for key in keys}
    copy, before = copy_of(cluster, "a"), {name: decisions_at(cluster, name) for name in "bc"}

    switch(cluster, between=lambda: kill(cluster, "a"))
    sign(cluster, "a", public_key)
    for name in "abc":
        people = cluster.people(name)
        people.approve(people.next_decision("move"))
    for victim, state in ("a", "running"), ("b", "voting"), ("a", "committed"):
        reached = f"SELECT count(*) > 0 FROM reshare_reshare WHERE moved_id IS NOT NULL AND state = '{state}'"
        until(lambda at=victim, query=reached: cluster.column(at, query), [True], 300)
        kill(cluster, victim)
    until(lambda: renewal(cluster)["state"], "done", 500, pause=2)

    for name in "bc":
        assert decisions_at(cluster, name) == sorted([*before[name], "move", "peer"])
    shown = [a.call(f"GET /keys/{key[0].public_key}") for key in keys]
    assert {key["state"] for key in shown} == {"active"}
    assert old_parties.isdisjoint(key["keygen_id"] for key in shown)
    for key, name in zip(keys, cycle("ab")):
        sign(cluster, name, key[0].public_key)

    start_copy(copy)
    released = releases(cluster)
    assert ask(copy, api_keys[0], public_key).status != 200
    answers = refresh_in_room([copy, *cluster.vertices[1:]], api_keys, public_key)
    assert 200 not in [answer.status for answer in answers]
    assert releases(cluster) == released
    sign(cluster, "a", public_key)

    cards = [old_card, *(cluster.people(name).call("GET /card")["card"] for name in "abc")]
    (tmp_path / "cards.txt").write_text("\n".join(cards))
    for name in "ab":
        (tmp_path / f"{name}.jsonl").write_text(proof_at(cluster, name, public_key))
    for proof in "before", "a", "b":
        command = manage(CHECKOUT, "verify_moves", tmp_path / f"{proof}.jsonl", "--cards", tmp_path / "cards.txt")
        checked = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, check=False)
        print(checked.stdout)
        assert checked.returncode == (0 if proof == "before" else 4), checked.stdout + checked.stderr
    (tmp_path / "a.pem").write_text(httpx.get(f"{cluster.vertex('a').url}/identity-pubkey").text)
    command = manage(CHECKOUT, "audit_verify", "--pubkey", str(tmp_path / "a.pem"))
    subprocess.run(command, env=cluster.vertex("a").worker_env, cwd=CHECKOUT, check=True)


def test_before_the_moves_the_copy_gets_no_signature_and_no_share_and_its_votes_erase_nothing(cluster, start_copy):
    dealt, voted = new_key(cluster, "abc"), new_key(cluster, "abc")
    for share in (*dealt, *voted):
        wait_for_names(share)
    copy, api_keys = copy_of(cluster, "a"), [share.api_key for share in dealt]
    switch(cluster)
    start_copy(copy)
    vertices, released = [copy, *cluster.vertices[1:]], releases(cluster)

    assert ask(copy, api_keys[0], dealt[0].public_key).status != 200
    assert releases(cluster) == released

    b = cluster.people("b")  # the renewal's move would be in the way
    b.call(f"POST /decisions/{b.next_decision('move')['decision_id']}/reject", {})
    until(lambda: [key["stage"] for key in renewal(cluster)["keys"]], ["stopped"] * 2)
    until(cluster.people("c").waiting, [])
    answers = refresh_in_room(vertices, api_keys, dealt[0].public_key)
    assert [answer.status for answer in answers] == [400] * 3
    assert any("has a new card" in answer.body["err_msg"] for answer in answers), answers

    people = [People(copy), cluster.people("b"), cluster.people("c")]
    quorum = {"keygen_ids": [each.call(f"GET /keys/{voted[0].public_key}")["keygen_id"] for each in people[1:]]}
    quorum["new_threshold"] = 2
    for each, share in zip(people, voted, strict=True):
        decide(each, f"POST /keys/{share.key_id}/approve-reshare", quorum)
    body = {"key_id": voted[0].public_key, **quorum, **new_room(3)}
    calls = zip(vertices, api_keys, ("departing", "existing", "existing"), strict=True)
    parallel_map(calls, lambda call: Caller(call[0].url, call[1]).ok(f"POST /ed25519/reshare/{call[2]}-party", body))

    def reshare(each):
        [line] = [x for x in each.call("GET /reshares")["results"] if x["public_key"] == voted[0].public_key]
        return each.call(f"GET /reshares/{line['reshare_id']}")

    for each in people[:2]:
        until(lambda each=each: reshare(each)["state"], "voting")
        decide(each, f"POST /reshares/{reshare(each)['rid']}/confirm-deletion", {})
    for each in people[1:]:
        until(lambda each=each: "unsigned_receipt" in reshare(each)["alarms"], True)
    for each, share in zip(people[1:], voted[1:], strict=True):
        assert each.call(f"GET /keys/{share.key_id}")["state"] == "retiring"
