"""Tests of the Python client and its command line with one token at one of three real vertices, which are peers."""

import asyncio
import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from typer.testing import CliRunner
from vertex_client import StillPending, ToSign, Vertex, VertexError
from vertex_client.answers import SCHEMES, Problem, Scheme, Signature
from vertex_client.cli.app import app

from cluster import peers
from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from tests.vertices.python_client import README, admin, command, verify

pytestmark = pytest.mark.long

Keys = dict[str, list[peers.VertexShare]]


@pytest.fixture(scope="module")
def trio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with (
        EmbeddedServers(tmpfs=True) as servers,
        Cluster(3, tmp_path_factory.mktemp("trio"), servers=servers) as started,
    ):
        peers.introduce(started)
        yield started


@pytest.fixture(scope="module")
def keys(trio: Cluster) -> Keys:
    """A 2-of-3 key of each scheme that signs anything, and `guarded`, for which b needs approvals and c refuses."""
    owners = [peers.new_user(vertex) for vertex in trio.vertices]
    made: Keys = {scheme: peers.make_key(trio.vertices, scheme, api_keys=owners) for scheme in SCHEMES}
    for share in (share for shares in made.values() for share in shares[1:]):
        with admin(trio, share.vertex.name) as vertex:
            policy = vertex.create_policy(share.key_id, callers=["a"], callers_sign_anything=True)
            vertex.attach_policy_to_key(policy.policy_id, share.public_key, callers_sign_anything=True)
    made["guarded"] = peers.make_key(trio.vertices, "ed25519", api_keys=owners)
    peers.allow(made["guarded"][1], ["a"], {"operator_approval": {"actions": ["sign"]}})
    return made


@pytest.fixture
def a(keys: Keys) -> Iterator[Vertex]:
    """A client with the API key of the keys' owner at a, and no other token."""
    with Vertex(keys["ecdsa"][0].vertex.url, keys["ecdsa"][0].api_key) as vertex:
        yield vertex


def approve_at_b(trio: Cluster) -> None:
    with admin(trio, "b") as b:

        def waiting() -> list[str]:
            return [each.decision_id for each in b.each(Vertex.decisions()) if each.state == "proposed"]

        peers.wait_until(lambda: bool(waiting()), "a decision at b")
        [decision_id] = waiting()
        b.approve(decision_id)


@pytest.mark.parametrize("scheme", SCHEMES)
def test_one_token_signs_single_messages_and_batches(scheme: Scheme, keys: Keys, a: Vertex) -> None:
    share, messages = keys[scheme][0], [bytes([number]) * 32 for number in range(4)]
    hash_algo = "sha256" if scheme == "ecdsa" else None
    single, *batch = (ToSign(share.public_key, each, hash_algo=hash_algo) for each in messages[:3])

    async def sign_batch() -> tuple[Signature | Problem, ...]:
        async with a.asynchronous() as vertex:
            return await vertex.wait_for(Vertex.batch_sign(scheme, batch, signers=["c"]), seconds=60)

    first = a.sign(scheme, single, idempotency_key=scheme)
    assert a.sign(scheme, single, idempotency_key=scheme) == first
    ran = command(a, "--json", "sign", share.key_id, "--hex", messages[3].hex(), "--signer", "b")
    assert (ran.exit_code, ran.stderr) == (0, "")
    for message, signature in zip(messages, [first, *asyncio.run(sign_batch()), json.loads(ran.stdout)], strict=True):
        verify(scheme, share.public_key, message, signature)


def test_refused_command_names_the_peers_and_passes_after_the_approval(trio: Cluster, keys: Keys, a: Vertex) -> None:
    public_key = keys["guarded"][0].public_key
    words = ("sign", public_key[:12], "--message", "rent", "--idempotency-key", "rent")
    refused = command(a, *words)
    assert refused.exit_code == 1
    assert re.search(r"^  b .* approve \(decision [\w-]+\): ask", refused.stderr, re.M)
    assert re.search(r"^  c refused \(\w+\): ask", refused.stderr, re.M)
    approve_at_b(trio)
    verify("ed25519", public_key, b"rent", json.loads(command(a, "--json", *words, "--wait", "1min").stdout))


def test_wait_for_an_approval_is_resumed(trio: Cluster, keys: Keys, a: Vertex) -> None:
    request = ToSign(keys["guarded"][0].public_key, b"later")
    with pytest.raises(StillPending) as pending:
        a.wait_for(Vertex.sign_ed25519(request), seconds=7_200, timeout=0)
    approve_at_b(trio)
    again = Vertex.sign_ed25519(request, idempotency_key=pending.value.idempotency_key)
    signature = a.wait_for(again, seconds=7_200, timeout=60)
    verify("ed25519", request.key_id, b"later", signature)
    assert a.operation(pending.value.operation_id).result == vars(signature)


def test_operation_and_batch_name_a_peer_that_refuses(keys: Keys, a: Vertex) -> None:
    request = ToSign(keys["guarded"][0].public_key, b"never", signers=["c"])
    with pytest.raises(VertexError) as caught:
        a.wait_for(Vertex.sign_ed25519(request), seconds=60)
    [problem] = a.batch_sign("ed25519", [request])
    assert isinstance(problem, Problem)
    for outcomes in (caught.value.peers, problem.peers):
        assert {peer.name: peer.outcome for peer in outcomes}["c"] == "refused"


def test_examples_of_the_readme_work(keys: Keys, a: Vertex, capsys: pytest.CaptureFixture[str]) -> None:
    public_key = keys["ed25519"][0].public_key
    program, line = (re.findall(rf"^```{kind}\n(.*?)^```$", README, re.S | re.M)[0] for kind in ("py", "shell"))
    exec(program, {"url": a.url, "api_key": a.access.api_key, "public_key": public_key})
    printed = capsys.readouterr().out
    printed += command(a, *line.partition("#")[0].replace("$PUBLIC_KEY", public_key).split()[1:]).stdout
    for message, signature in zip([b"hello", b"pay", b"hello"], re.findall("[0-9a-f]{128}", printed), strict=True):
        verify("ed25519", public_key, message, {"signature": signature})


def test_example_key_of_cluster_json_signs(trio: Cluster, keys: Keys, tmp_path: Path) -> None:
    example = {"api_key": keys["ecdsa"][0].api_key} | {scheme: keys[scheme][0].public_key for scheme in SCHEMES}
    described = json.loads(trio.write_description().read_text()) | {"example": example}
    (tmp_path / "cluster.json").write_text(json.dumps(described))
    ran = CliRunner().invoke(app, ["--cluster", str(tmp_path), "--json", "sign", "example:ed25519", "--message", "hi"])
    verify("ed25519", example["ed25519"], b"hi", json.loads(ran.stdout))


def test_commands_change_a_peer(trio: Cluster, keys: Keys) -> None:
    """Change b at c, which no signature through a depends on."""
    with admin(trio, "b") as b, admin(trio, "c") as c:
        card, digits = command(b, "card").stdout.splitlines()
        digits = digits.removeprefix("digits ")
        assert command(c, "peers", "suspend", "b", "--reason", "a drill").stdout.startswith("b is suspended")
        assert command(c, "peers", "resume", "b").stdout.startswith("b is active")
        assert command(c, "peers", "remove", "b", "--yes", "--despite-keys").stdout == "b was removed\n"
        assert command(c, "peers", "accept", "beta", card, "--digits", "0" * 30).exit_code == 1
        accepted = command(c, "peers", "accept", "beta", card, "--digits", digits)
        assert accepted.stdout == f"beta is active; its digits are {digits}\n"
        rows = [line.split()[:2] for line in command(c, "peers", "list").stdout.splitlines()[1:]]
        assert rows == [["a", "active"], ["beta", "active"]]
        assert {policy.callers for policy in c.list_policies().policies} == {("a",)}
