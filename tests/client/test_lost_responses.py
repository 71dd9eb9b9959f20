"""The client never reports a call as having had no effect if it may have had one."""

import json
import re
from functools import partial

import httpx
import pytest
import typer
from vertex_client import QuorumError, ToSign, Vertex, VertexError
from vertex_client.cli.app import app
from vertex_client.cli.recovery import RECOVERY
from vertex_client.cli.session import NameLists

from tests.client.lossy import LossyProxy
from tests.client.vertices import Cluster, Memory, accepted, key_share, ok, operation, refusal
from tests.vertices.test_client_lost_responses import SCENARIOS
from tests.wallets.scene import scene

__all__ = ["scene"]
READ_ONLY = {
    *("card", "keys", "moves", "proof", "report", "status", "watch"),
    *("custodians challenge", "custodians list", "decisions list", "decisions show", "kits download", "kits list"),
    *("payments history", "payments list", "payments show", "peers former-cards", "peers list", "peers show"),
    *("renewal status", "standing-approvals list"),
}
PAYMENT_COMMANDS = ("payments speed-up", "payments cancel")
LOST, DOWN = httpx.ReadError("reset"), httpx.ConnectError("refused")
SIGN, SIGNED = Vertex.sign("ed25519", ToSign("K", b"m")), {"signature": "ab"}
KEYS = {"/keys": {"results": [key_share(scheme="ed25519")], "next": None}}
IN_A_ROOM = ("sign", "0211", "--message", "x", "--by", "a", "b")


def page(status, **headers):
    return httpx.Response(status, text="<html>nginx</html>", headers=headers)


def commands(group, prefix=""):
    for name, command in group.commands.items():
        yield from commands(command, f"{prefix}{name} ") if hasattr(command, "commands") else [(prefix + name, command)]


def test_every_command_is_read_only_or_has_tested_advice():
    found = dict(commands(typer.main.get_command(app)))
    assert sorted(found) == sorted([*READ_ONLY, *RECOVERY])
    assert all(isinstance(command, NameLists) for command in found.values())
    assert set(PAYMENT_COMMANDS).union(*SCENARIOS.values()) == set(RECOVERY)


# For each case: the outcomes of a call's attempts, and whether it may have taken effect.
ATTEMPTS = {
    "no connection": ([DOWN], False),
    "rejected": ([refusal(401, "access_denied")], False),
    "rate limit": ([refusal(429, "too_many_requests")], False),
    "too large for the proxy": ([page(413)], False),
    "redirect": ([page(308)], False),
    "lost, then the stored failure": ([LOST, refusal(400, "executor_result")], False),
    "lost": ([LOST], True),
    "timeout": ([httpx.ReadTimeout("")], True),
    "502": ([page(502)], True),
    "504 as JSON": ([httpx.Response(504, json={"message": "timeout"})], True),
    "a firewall that may block responses": ([page(403)], True),
    "cut off": ([httpx.Response(200, text='{"sign')], True),
    "unreadable": ([ok({})], True),
    "server error": ([refusal(500, "internal_problem")], True),
    "may be signed": ([refusal(400, "may_be_signed")], True),
    "lost, then no connection": ([LOST, DOWN], True),
    "lost, then rejected": ([LOST, refusal(401, "access_denied")], True),
    "504, then a rate limit": ([page(504), refusal(429, "too_many_requests")], True),
}


@pytest.mark.parametrize(("outcomes", "expected"), ATTEMPTS.values(), ids=ATTEMPTS)
def test_error_covers_all_attempts(outcomes, expected, pauses):
    for call, changes in ((SIGN, True), (Vertex.create("ecdsa"), True), (Vertex.derive_ecdsa("K", [0]), False)):
        with pytest.raises(VertexError) as caught:
            Memory(outcomes).client(retries=1).send(call)
        assert caught.value.may_have_acted == (expected and changes)


def test_rejected_retry_of_a_speed_up_says_nothing_about_the_first_attempt(pauses):
    with pytest.raises(VertexError) as caught:
        Memory([LOST, refusal(400, "executor_result")]).client().speed_up_payment("p", idempotency_key="once")
    assert caught.value.may_have_acted


def test_unreadable_result_of_a_finished_operation_has_taken_effect(pauses):
    with pytest.raises(VertexError) as caught:
        Memory([accepted(), operation(state="done", result={})]).client().wait_for(SIGN, seconds=9)
    assert caught.value.may_have_acted


@pytest.mark.parametrize(("keygen", "expected"), [({}, True), (LOST, True), (DOWN, False)])
def test_keygen_may_have_acted_once_its_protocol_was_requested(keygen, expected, run):
    routes = {"/ecdsa/create": {"key_id": "k", "keygen_id": "id"}, "/ecdsa/keygen": keygen, "/keys/k": DOWN}
    cluster = Cluster(a=routes, b=routes)
    with pytest.raises(QuorumError) as caught:
        cluster.run(lambda quorum: quorum.keygen("ecdsa", 2))
    printed = json.loads(run(cluster, "--json", "keygen", "-t", "2").stderr)
    assert caught.value.may_have_acted == printed.get("may_have_acted", False) == expected


@pytest.mark.parametrize("at_b", [LOST, page(502), page(504), refusal(400, "executor_result")])
def test_signature_that_one_vertex_returned_is_not_reported_as_failed(at_b, run):
    ran = run(Cluster(a=KEYS | {"/ed25519/sign": SIGNED}, b=KEYS | {"/ed25519/sign": at_b}), *IN_A_ROOM)
    headline, _, advice = ran.stderr.splitlines()
    assert (headline, advice) == ("sign: the outcome is unknown", f"→ {RECOVERY['sign'].advice}")


@pytest.mark.parametrize("retry", [DOWN, refusal(429, "too_many_requests"), refusal(400, "share_erased")])
def test_rejected_retry_still_advises_the_first_idempotency_key(retry, run, pauses):
    cluster = Cluster(a=KEYS | {"/ed25519/sign": [LOST, retry]})
    ran = run(cluster, "sign", "0211", "--message", "x", retries=1)
    _, first, *retries = cluster.memories["a"].requests
    assert retries
    assert ran.stderr.count("→") == ran.stderr.count(f"--idempotency-key {first.headers['Idempotency-Key']}") == 1


def test_rejected_poll_advises_the_idempotency_key_of_the_accepted_request(run):
    cluster = Cluster(a={"/ecdsa/keygen": accepted(), "/operations/O": refusal(401, "access_denied")})
    ran = run(cluster, "keygen", "-t", "2", "a", "b")
    assert cluster.memories["a"].requests[0].headers["Idempotency-Key"] in ran.stderr


@pytest.mark.parametrize(
    ("line", "is_sent"), [("payments speed-up p", True), ("keygen -t 2 a b", True), ("peers remove b", False)]
)
def test_ctrl_c_gives_advice_only_after_a_change_was_requested(line, is_sent, run):
    def interrupt(request):
        raise KeyboardInterrupt

    cluster = Cluster(a={})
    cluster.memories["a"].answers = interrupt
    ran = run(cluster, *line.split())
    assert (ran.exit_code, "may have" in ran.stderr) == (130, is_sent)


def test_ctrl_c_knows_of_the_requests_of_the_quorum_thread(run, monkeypatch):
    def interrupt(signature):
        raise KeyboardInterrupt

    monkeypatch.setattr("vertex_client.cli.signing._signature_text", interrupt)
    routes = KEYS | {"/ed25519/sign": SIGNED}
    ran = run(Cluster(a=routes, b=routes), *IN_A_ROOM)
    assert (ran.exit_code, ran.stderr) == (130, f"pending: the command was interrupted\n→ {RECOVERY['sign'].advice}\n")


def test_full_disk_after_an_export_does_not_hide_it(run, monkeypatch, tmp_path):
    def full(*_):
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("vertex_client.cli.backups.write_private", full)
    export = {f"/ed25519/backup/export-key-share/02{'11' * 32}": {"key_share": "s", "export_type": "plaintext"}}
    ran = run(Cluster(a=KEYS | export), "backup", "save", "0211", str(tmp_path / "file"))
    assert RECOVERY["backup save"].advice in ran.stderr


@pytest.mark.parametrize("line", ["keys", "peers list"])
@pytest.mark.parametrize(
    ("response", "shown"),
    [
        (page(502), "status 502 Bad Gateway"),
        (page(308, Location="https://u:secret@b.example/keys?token=secret"), "to https://b.example/keys,"),
    ],
)
def test_proxy_status_is_shown(line, response, shown, run):
    printed = run(Cluster(a={"/keys": response, "/peers": response}), *line.split()).stderr
    assert shown in printed
    assert "secret" not in printed
    assert "may have" not in printed


@pytest.mark.parametrize("how", ["--through=a", "--by=a,b"])
def test_body_limit_of_a_proxy_is_named_and_no_retry_is_advised(how, run, tmp_path):
    (tmp_path / "file").write_bytes(bytes(700_000))
    routes = {"/keys": {"results": [key_share()], "next": None}, "/ecdsa/sign": page(413)}
    printed = run(Cluster(a=routes, b=routes), "sign", "0211", "--file", str(tmp_path / "file"), how).stderr
    assert "status 413" in printed
    assert "→ raise the proxy's" in printed
    assert not re.search("repeat|rerun|retry", printed, re.IGNORECASE)


@pytest.mark.long
@pytest.mark.parametrize("options", [(), ("--idempotency-key", "once")])
@pytest.mark.parametrize("command", PAYMENT_COMMANDS)
def test_payment_gets_one_new_version(command, options, scene, run):
    def forward(request):
        key = {"idempotency_key": request.headers["Idempotency-Key"]} if "Idempotency-Key" in request.headers else {}
        response = scene.api.call(f"{request.method} {request.url.path}", raw=request.content, **key)
        return proxy.deliver(request, httpx.Response(response.status_code, content=response.content))

    scene.mines = False
    proxy, cluster, payment = LossyProxy(), Cluster(a={}), scene.pay()
    cluster.memories["a"].answers = forward
    words = [*command.split(), payment, *options]
    result = proxy.run_and_recover(partial(run, cluster), words, "^POST", ["payments", "show", payment])
    assert (result.exit_code, len(scene.signed)) == (0, 2)
