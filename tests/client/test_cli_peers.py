"""Tests of the command line with one vertex: its configuration, signatures through it, and its peers."""

import json
import re
from pathlib import Path
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner
from vertex_client import Vertex, config, waiting
from vertex_client.cli import failures, through
from vertex_client.cli.app import app
from vertex_client.config import load, token_files

from keys.cards.signed import parse_card
from reshare.verify_moves import read_cards
from tests.client.vertices import (
    ADMIN_TOKEN,
    API_KEY,
    DECISION,
    Cluster,
    Memory,
    accepted,
    key_share,
    ok,
    operation,
    refusal,
)
from tests.peers.made import new_keys

PUBLIC = "02" + "11" * 32
KEY_ID = "0a1b2c3d-0000-4000-8000-00000000000f"
SHARE = key_share(key_id=KEY_ID)
SIGNED = {"r": "1", "s": "2", "v": 0, "der": "3"}
PRINTED = "r 1\ns 2\nv 0\nder 3\n"
BODY = {"key_id": PUBLIC, "msg": "6d", "hash_algo": "sha256"}
SIGN = ("sign", PUBLIC, "--message", "m")


def vertex(signs: Any = SIGNED, **more: Any) -> dict[str, Any]:
    return {
        "/keys": {"results": [SHARE], "next": None},
        f"/keys/{PUBLIC}": SHARE,
        f"/keys/{PUBLIC[:64]}": refusal(400, "key_id_not_exists"),
        f"/keys/{KEY_ID}": SHARE,
        "/ecdsa/sign": signs,
    } | more


def error(err_type: str, status: int = 400, **fields: Any) -> httpx.Response:
    return httpx.Response(status, json={"err_type": err_type, "err_msg": "no quorum"} | fields)


def posts(cluster: Cluster, name: str = "a") -> list[httpx.Request]:
    return [request for request in cluster.memories[name].requests if request.method != "GET"]


# For each case: the words after `sign --message m`, and how the request differs from BODY.
REQUESTS = {
    "a public key": ([PUBLIC], {}),
    "a pasted public key": ([f" 0x{PUBLIC.upper()}\n"], {}),
    "its first digits": (["0211"], {}),
    "64 of its digits": ([PUBLIC[:64]], {}),
    "one import": (["0211:aa"], {"key_id": KEY_ID}),
    "a key id": ([KEY_ID.upper()], {"key_id": KEY_ID}),
    "signers": ([PUBLIC, "--signer", "b", "c", "--signer", "d,e"], {"signers": ["b", "c", "d", "e"]}),
    "a signer before the key": (["--signer", "b", PUBLIC], {"signers": ["b"]}),
    "a path": (
        [PUBLIC, "--path", "0/7", "--hash", "keccak256"],
        {"derivation_path": "m/0/7", "hash_algo": "keccak256"},
    ),
}


@pytest.mark.parametrize(("words", "fields"), REQUESTS.values(), ids=REQUESTS)
def test_only_vertex_signs_without_a_room(words: list[str], fields: dict[str, Any], run: Any) -> None:
    cluster = Cluster(a=vertex())
    ran = run(cluster, "sign", "--message", "m", *words)
    assert (ran.exit_code, ran.stdout, ran.stderr) == (0, PRINTED, "")
    assert cluster.memories["a"].bodies == [BODY | fields]
    assert "Prefer" not in posts(cluster)[0].headers


@pytest.mark.parametrize(("scheme", "words"), [("ed25519", []), ("bip340", ["--tweak", ""])])
def test_schnorr_requests_have_no_hash(scheme: str, words: list[str], run: Any) -> None:
    cluster = Cluster(a={f"/keys/{KEY_ID}": key_share(scheme=scheme), f"/{scheme}/sign": {"signature": "ab"}})
    assert run(cluster, "sign", KEY_ID, "--message", "m", *words).stdout == "signature ab\n"
    assert cluster.memories["a"].bodies == [{"key_id": KEY_ID, "msg": "6d"} | ({"tweak": ""} if words else {})]


def test_several_vertices_use_a_room_unless_one_is_named(run: Any) -> None:
    rooms, one = (Cluster(a=vertex(), b=vertex()) for _ in range(2))
    assert run(rooms, *SIGN).stdout == run(one, *SIGN, "--through", "b", "--idempotency-key", "k").stdout == PRINTED
    assert rooms.memories["a"].bodies[0]["room_uuid"] == rooms.memories["b"].bodies[0]["room_uuid"]
    assert (one.memories["a"].requests, one.memories["b"].bodies) == ([], [BODY])
    assert posts(one, "b")[0].headers["Idempotency-Key"] == "k"


# For each case: the vertices, the words after `sign`, and a part of the error.
CLUMSY = {
    "--signer with several vertices": ("ab", [PUBLIC, "--signer", "b"], "--signer is only for"),
    "--wait with several vertices": ("ab", [PUBLIC, "--wait", "1h"], "add --through"),
    "--idempotency-key with several vertices": ("ab", [PUBLIC, "--idempotency-key", ""], "add --through"),
    "--by with one vertex": ("a", [PUBLIC, "--by", "a", "b"], "use --signer"),
    "--by with --through": ("ab", [PUBLIC, "--by", "a", "b", "--through", "a"], "use --signer"),
    "an unknown vertex": ("ab", [PUBLIC, "--through", "x"], "x; choose from a, b"),
    "two vertices": ("ab", [PUBLIC, "--through", "a,b"], "takes one vertex"),
    "an empty vertex": ("ab", [PUBLIC, "--through", ""], "from a, b"),
    "an empty signer": ("a", [PUBLIC, "--signer", ""], "--signer must include"),
    "an empty Idempotency-Key": ("a", [PUBLIC, "--idempotency-key", ""], "--idempotency-key must be text"),
    "no time": ("a", [PUBLIC, "--wait", "0"], "--wait must be more than 0"),
    "a word as the time": ("a", [PUBLIC, "--wait", "long"], "number of seconds"),
    "an unknown key": ("a", ["03"], "no public keys begin with 03"),
    "an empty key": ("a", [""], "the public key is empty"),
    "an example without a cluster": ("a", ["example:ecdsa"], "use --cluster"),
}


@pytest.mark.parametrize(("names", "words", "message"), CLUMSY.values(), ids=CLUMSY)
def test_clumsy_options_are_refused_before_a_signature(names: str, words: list[str], message: str, run: Any) -> None:
    cluster = Cluster(**{name: vertex() for name in names})
    ran = run(cluster, "sign", "--message", "m", *words)
    assert (ran.exit_code, [request for name in names for request in posts(cluster, name)]) == (failures.USAGE, [])
    assert message in ran.stderr


APPROVAL = [{"name": "b", "outcome": "approval", "decision_id": "D"}, {"name": "c\x1b", "outcome": "not_asked"}]
LOST = "→ the vertex may have signed, or may still sign: rerun the command with --idempotency-key 'pay 17', and don't"
REPEAT = "→ rerun the command with --idempotency-key 'pay 17', and don't sign a replacement"
# For each case: the vertex's answer, and how each line after the error's own begins.
FAILURES = {
    "approvals": (
        error("policy_validation_failed", peers=APPROVAL, decision_id="M"),
        [
            "  b is waiting for its operators to approve (decision D): ask them",
            "  c? was not asked",
            "→ this vertex's operators must approve decision M",
            "→ rerun the command",
        ],
    ),
    "the key is free again": (
        error("policy_validation_failed", retry_key="same", decision_id="M"),
        ["→ this vertex's operators must approve", "→ rerun the command with the same --idempotency-key"],
    ),
    "no quorum": (
        error("executor_result", peers=[{"name": "b", "outcome": "silent"}, {"name": "c", "outcome": "clock"}]),
        ["  b did not respond: ask its", "  c refused, because the two clocks differ: correct", "→ nothing was signed"],
    ),
    "a share has left": (error("may_be_signed", digests=["aa"]), [LOST, "→ if you keep getting"]),
    "no relay": (error("not_ready", 503, peers=APPROVAL[1:]), ["  c? was not asked", REPEAT]),
    "a broken connection": (httpx.ReadError("reset"), [LOST]),
    "a failure of the vertex": (error("not_ready", 503), [LOST]),
    "a proxy's page": (httpx.Response(504, text="late"), [LOST]),
}


@pytest.mark.parametrize(("answer", "beginnings"), FAILURES.values(), ids=FAILURES)
def test_failure_lists_the_peers_and_the_next_steps(answer: Any, beginnings: list[str], run: Any) -> None:
    ran = run(Cluster(a=vertex(answer)), *SIGN, "--idempotency-key", "pay 17")
    assert (ran.exit_code, ran.stdout) == (failures.FAILED, "")
    assert [
        line[: len(start)] for line, start in zip(ran.stderr.splitlines()[1:], beginnings, strict=True)
    ] == beginnings


def test_failure_as_json_has_the_peers_and_the_idempotency_key(run: Any) -> None:
    cluster = Cluster(a=vertex(error("policy_validation_failed", peers=APPROVAL)))
    [failure] = json.loads(run(cluster, "--json", *SIGN).stderr)["failures"].values()
    assert (failure["peers"], failure["idempotency_key"]) == (APPROVAL, posts(cluster)[0].headers["Idempotency-Key"])


def test_wait_prints_how_to_resume_and_then_the_signature(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(through, "QUIET_WAIT", 0)
    monkeypatch.setattr(waiting, "FIRST_POLL", 0)
    states = [operation(), operation(), operation(state="done", result=SIGNED)]
    cluster = Cluster(a=vertex(accepted(), **{"/operations/O": states}))
    ran = run(cluster, *SIGN, "--wait", "2h")
    [(prefer, key)] = {(each.headers["Prefer"], each.headers["Idempotency-Key"]) for each in posts(cluster)}
    assert (ran.exit_code, ran.stdout, prefer) == (0, PRINTED, "respond-async, wait=7200, expires-in=7200")
    assert ran.stderr.endswith(f"with --idempotency-key {key}\nto cancel the request: vertex-client cancel O\n")


def test_wait_that_ends_without_an_outcome_warns_of_a_later_signature(run: Any) -> None:
    cluster = Cluster(a=vertex(accepted(), **{"/operations/O": refusal(401, "access_denied")}))
    ran = run(cluster, *SIGN, "--wait", "2h", "--idempotency-key", "pay 17")
    assert (ran.exit_code, ran.stderr.splitlines()[-2][: len(LOST)]) == (failures.TIMEOUT, LOST)


EXAMPLE = {"api_key": "the-owner", "ecdsa": PUBLIC, "ed25519": "22" * 32, "bip340": "33" * 32}
# For each case: the words after `sign`, and the route that is called or a part of the error.
EXAMPLES = {
    "by its scheme": (["example:ed25519"], "/ed25519/sign"),
    "by its public key": (["33" * 32, "--through", "a"], "/bip340/sign"),
    "an unknown key": (["03"], "example keys: example:ecdsa, example:ed25519"),
    "an unknown key through one vertex": (["03", "--through", "a"], "example keys: example:ecdsa"),
    "without a scheme": (["example"], "example:ecdsa, example:ed25519"),
    "through another vertex": (["example:ed25519", "--through", "b"], "use --through a"),
}


@pytest.mark.parametrize(("words", "expected"), EXAMPLES.values(), ids=EXAMPLES)
def test_example_key_of_a_cluster_signs_as_its_owner(
    words: list[str], expected: str, run: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "cluster.json").write_text(json.dumps({"vertices": [{"url": "https://a"}], "example": EXAMPLE}))
    owner = Memory([ok({"signature": "ab"})])
    monkeypatch.setattr(config, "Vertex", lambda *given: Vertex(*given, transport=httpx.MockTransport(owner)))
    ran = run(Cluster(a=vertex(), b=vertex()), "--cluster", str(tmp_path), "sign", "--message", "m", *words)
    sent = [(request.url.path, request.headers["Authorization"]) for request in owner.requests]
    if expected.startswith("/"):
        assert (ran.stdout, sent) == ("signature ab\n", [(expected, "the-owner")])
    else:
        assert (ran.exit_code, sent, expected in ran.stderr) == (failures.USAGE, [], True)


URL = {"VERTEX_CLIENT_URL": "https://a.example"}
BAD_VARIABLES = {
    "no token": (URL, "VERTEX_CLIENT_TOKEN is missing"),
    "an empty token": (URL | {"VERTEX_CLIENT_TOKEN": "", "VERTEX_CLIENT_ADMIN_TOKEN": "t"}, "missing or empty"),
    "no scheme": ({"VERTEX_CLIENT_URL": "a.example", "VERTEX_CLIENT_TOKEN": "t"}, "VERTEX_CLIENT_URL .* https://"),
    "a file too": (URL | {"VERTEX_CLIENT_CONFIG": "c.toml"}, "unset one"),
}


@pytest.mark.parametrize(("variables", "message"), BAD_VARIABLES.values(), ids=BAD_VARIABLES)
def test_unclear_variables_are_refused(variables: dict[str, str], message: str) -> None:
    ran = CliRunner().invoke(app, ["keys"], env=variables)
    assert ran.exit_code == failures.USAGE
    assert re.search(message, ran.stderr)


def test_variables_name_one_vertex_unless_a_file_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VERTEX_CLIENT_URL", "'https://a.example'\n")
    monkeypatch.setenv("VERTEX_CLIENT_TOKEN", "t")
    [only] = load().values()
    assert (only.url, only.access.api_key, only.access.admin_token, token_files()) == (
        "https://a.example",
        "t",
        None,
        {},
    )
    (tmp_path / "c.toml").write_text("[vertices.b]\nurl = 'https://b.example'")
    assert list(load(tmp_path / "c.toml")) == ["b"]


COUNTS = {"done": 3, "refused": 2, "failed": 1}
PEER = {
    "name": "b",
    "vertex_name": "[bold]beta",
    "digits": "123",
    "card": "vertex-card:beta:x",
    "state": "active",
    "created_at": "2026-11-25T12:00:00Z",
    "last_contact": "2026-11-25T14:00:00+01:00",
    "invited": COUNTS,
    "asked": COUNTS | {"done": 0},
    "letters_refused": {"forged": 4},
    "leaves_unfinished": False,
}
WAITING = httpx.Response(202, json={"decision_id": "D"})
LISTED = "b active 123 2026-11-25 13:00 3 done, 2 refused, 1 failed 0 done, 2 refused, 1 failed 4 forged"
# For each case: the command, its request, the answer, and the last line of the output.
COMMANDS = {
    "card": ("card", "GET /card", {"card": "vertex-card:a:x", "name": "a", "digits": "12"}, "digits 12"),
    "list": ("peers list", "GET /peers", {"results": [PEER]}, LISTED),
    "accept": ("peers accept b CARD --digits 123", "POST /peers", PEER, "b is active; its digits are 123"),
    "suspend": (
        "peers suspend b",
        "POST /peers/b/suspend",
        PEER | {"state": "suspended"},
        "b is suspended; its digits are 123",
    ),
    "resume": (
        "peers resume b",
        "POST /peers/b/resume",
        WAITING,
        "another operator must approve decision D in the console",
    ),
    "remove": ("peers remove b --yes", "DELETE /peers/b", {}, "b was removed"),
}


@pytest.mark.parametrize(("command", "line", "answer", "printed"), COMMANDS.values(), ids=COMMANDS)
def test_commands_about_peers_call_one_vertex(command: str, line: str, answer: Any, printed: str, run: Any) -> None:
    method, path = line.split()
    cluster = Cluster(a={}, b={path: answer})
    unnamed = run(cluster, *command.split())
    assert (unnamed.exit_code, "a, b with --at" in unnamed.stderr) == (2, True)
    assert run(cluster, *command.split(), "--at", "b").stdout.splitlines()[-1].split() == printed.split()
    [request] = cluster.memories["b"].requests
    assert (request.method, request.headers["Authorization"]) == (method, API_KEY if method == "GET" else ADMIN_TOKEN)
    assert isinstance(json.loads(run(Cluster(a={path: answer}), "--json", *command.split()).stdout), dict | list)


@pytest.mark.parametrize("names", ["b", "bc"])
def test_former_cards_are_printed_as_the_verifier_reads_them(run: Any, tmp_path: Path, names: str) -> None:
    cards = {name: parse_card(new_keys().card(name)) for name in names}
    ended = {"replaced_by": None, "ended_at": "2026-11-25T12:00:00Z"}
    former = [{"name": name, "card": card.text, "digits": card.digits} | ended for name, card in cards.items()]
    ran = run(Cluster(a={"/peers": {"results": [], "former_cards": former}}), "peers", "former-cards")
    (file := tmp_path / "cards").write_text(ran.stdout)
    assert read_cards([file]) == {card.digits: name for name, card in cards.items()}


@pytest.mark.parametrize(("options", "sent"), [([], {}), (["--replace"], {"replace": True})])
def test_card_of_a_peer_is_replaced_only_on_request(run: Any, options: list[str], sent: dict[str, bool]) -> None:
    cluster = Cluster(a={"/peers": PEER})
    run(cluster, "peers", "accept", "b", "CARD", *options)
    assert [json.loads(each.content) for each in cluster.memories["a"].requests] == [
        {"name": "b", "card": "CARD"} | sent
    ]


def test_card_is_printed_as_it_is(run: Any) -> None:
    own = {"card": "vertex-card:b:" + "x" * 200, "name": "b", "digits": "12"}  # `:b:` is the name of an emoji
    assert run(Cluster(a={"/card": own}), "card").stdout.splitlines()[0] == own["card"]
    assert json.loads(run(Cluster(a={"/card": own}), "--json", "card").stdout) == own


def test_peer_is_not_changed_after_a_no_or_with_empty_digits(run: Any) -> None:
    cluster = Cluster(a={"/peers/b": PEER})
    assert run(cluster, "peers", "remove", "b", input="n\n").exit_code == failures.FAILED
    assert "--digits is empty" in run(cluster, "peers", "accept", "b", "CARD", "--digits", "").stderr
    assert posts(cluster) == []


def test_unknown_peer_is_reported_with_advice(run: Any) -> None:
    ran = run(Cluster(a={"/peers/x/suspend": refusal(404, "not_found")}), "peers", "suspend", "x")
    assert (ran.exit_code, ran.stderr.splitlines()[1][:16]) == (failures.FAILED, "→ check the name")


@pytest.mark.parametrize("word", ["lost", "found"])
@pytest.mark.parametrize(("state", "printed"), [("taken", "c is recorded as"), ("proposed", "another operator must")])
def test_holder_is_recorded_only_when_the_decision_is_taken(word: str, state: str, printed: str, run: Any) -> None:
    cluster = Cluster(a={f"/ledger/{word}": DECISION | {"state": state}})
    ran = run(cluster, "peers", word, "c", "--reason", "fire")
    assert (ran.exit_code, ran.stdout[: len(printed)]) == (0, printed)
    assert cluster.memories["a"].bodies == [{"holder": "c", "reason": "fire"}]
