"""Each command that changes state loses a real vertex's response. Following the error's advice must act only once."""

import json
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex
from typing import Any

import httpx
import pytest
from typer.testing import CliRunner, Result
from vertex_client import Quorum, Vertex
from vertex_client.cli.app import app

from cluster import peers
from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from tests.client.lossy import LossyProxy
from tests.peers.kits.made import enrolment, public
from tests.transactions.bitcoin import samples
from tests.vertex.kits import offline
from tests.vertices import kits
from tests.vertices.outside import until
from vertex.kits.custodians import public_text
from vertex.kits.key_files import read_key

pytestmark = pytest.mark.long

WRITES = "^(POST|DELETE) "
DECISIONS = "decisions list --all --at a"
THROUGH_A = "--through a --no-watch"


@dataclass
class Site:
    """Three peers, each with a new user, and a client configuration for them in the working directory."""

    cluster: Cluster
    quorum: Quorum
    proxy: LossyProxy
    untested: set[str]

    @property
    def a(self) -> Vertex:
        return self.quorum.vertices["a"]

    def run(self, *words: str) -> Result:
        return CliRunner().invoke(app, ["--config", "config", *words], input="y\n", catch_exceptions=False)

    def lose(self, line: str, pattern: str = WRITES, check: str = "") -> Result:
        self.untested -= {name for name in self.untested if line.startswith(f"{name} ")}
        return self.proxy.run_and_recover(self.run, line.split(), pattern, check.split())

    def acts_once(self, line: str, event: str, pattern: str = WRITES, check: str = "", at: str = "a") -> Result:
        """Lose a command's response and follow the advice. The event log must gain exactly one such event."""
        before = self.count(event, at)
        result = self.lose(line, pattern, check)
        until(lambda: self.count(event, at), before + 1, 10)
        return result

    def reshares_once(self, line: str, pattern: str) -> None:
        before = len(self.a.reshares().results)
        self.lose(line, pattern, "keys")
        assert len(self.a.reshares().results) == before + 1

    def count(self, event: str, at: str) -> int:
        return len(self.quorum.vertices[at].events(action=event, limit=1000).results)

    def new_key(self) -> list[peers.VertexShare]:
        """Generate a key at a and b."""
        api_keys = [str(self.quorum.vertices[name].access.api_key) for name in "ab"]
        shares = peers.make_key(self.cluster.vertices[:2], "ed25519", api_keys=api_keys)
        peers.wait_for_names(shares[0])
        return shares

    def open_decisions(self, at: str) -> list[str]:
        return [each["decision_id"] for each in peers.listed(self.cluster.vertex(at), "/decisions?state=proposed")]


@pytest.fixture(scope="module")
def trio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    settings = {"VERTEX_BACKUP": "plaintext"}
    with (
        EmbeddedServers(tmpfs=True) as servers,
        Cluster(3, tmp_path_factory.mktemp("lossy"), servers=servers, settings=settings) as started,
    ):
        peers.introduce(started)
        yield started


@pytest.fixture
def proxy(monkeypatch: pytest.MonkeyPatch) -> LossyProxy:
    lossy, send, send_async = LossyProxy(), httpx.Client.send, httpx.AsyncClient.send

    def forward(client: httpx.Client, request: httpx.Request, **options: Any) -> httpx.Response:
        return lossy.deliver(request, send(client, request, **options))

    async def forward_async(client: httpx.AsyncClient, request: httpx.Request) -> httpx.Response:
        return lossy.deliver(request, await send_async(client, request))

    monkeypatch.setattr(httpx.Client, "send", forward)
    monkeypatch.setattr(httpx.AsyncClient, "send", forward_async)
    return lossy


@pytest.fixture
def site(trio: Cluster, proxy: LossyProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    monkeypatch.chdir(tmp_path)
    clients, lines = {}, []
    for vertex in trio.vertices:
        name, api_key = vertex.name, peers.new_user(vertex)
        clients[name] = Vertex(vertex.url, api_key, vertex.admin_token)
        monkeypatch.setenv(f"USER_{name.upper()}", api_key)
        monkeypatch.setenv(f"ADMIN_{name.upper()}", vertex.admin_token)
        lines += [f"[vertices.{name}]", f'url = "{vertex.url}"', "retries = 0"]
        lines += [f'token_env = "USER_{name.upper()}"', f'admin_token_env = "ADMIN_{name.upper()}"']
    Path("config").write_text("\n".join(lines))
    with Quorum(clients) as quorum:
        yield Site(trio, quorum, proxy, set())


def signatures(site: Site) -> None:
    a, b = site.new_key()
    peers.allow(b, ["a"], {}, sign_anything=True)
    assert site.acts_once(f"sign {a.public_key} --message x --through a", "sign.released").exit_code == 0
    # In a room the same message is signed again, which is one payment and counts once.
    peers.allow(a, [], {"rate": {"calls": 1, "seconds": 366 * 86_400}})
    assert site.lose(f"sign {a.public_key} --message y --by a b", f"POST {b.vertex.url}/ed25519/sign").exit_code == 0
    assert "exceed the limit" in site.run("sign", a.public_key, "--message", "z", "--through", "a").stderr


def bitcoin_wallet(site: Site) -> None:
    wallet = samples.wallet()
    Path("key").write_text(json.dumps({"private_key": samples.SECRET.hex(), "chain_code": samples.CHAIN_CODE.hex()}))
    site.acts_once("import -t 2 a b --scheme ecdsa --file key", "share.active", check="keys")
    key = site.quorum.find(wallet.public_key.hex())
    at_b = peers.VertexShare(site.cluster.vertex("b"), key.at("b").key_id, key.public_key, "")
    peers.allow(at_b, ["a"], {}, sign_anything=True)
    Path("pay.psbt").write_bytes(samples.draft(wallet).encode())
    site.acts_once("psbt pay.psbt --through a", "sign.released")
    assert Path("pay-signed.psbt").exists()


def keys_in_rooms(site: Site) -> None:
    for lost in ("/keygen$", "GET .*/keys/"):  # the protocol's response, and that of the step after it
        site.acts_once("keygen -t 2 a b --scheme ed25519", "share.active", lost, "keys")
    first, second = (share.public_key for share in site.a.keys().results)
    assert site.lose(f"rename {first} Treasury").exit_code == 0
    assert site.a.key(first).name == "Treasury"
    for key, lost in ((first, WRITES), (second, "GET .*/reshares")):
        site.reshares_once(f"refresh {key} --no-watch", lost)


def reshares_in_rooms(site: Site) -> None:
    for verb, vote in (("confirm", "confirmed"), ("abort", "aborted")):
        key = site.new_key()[0].public_key
        site.reshares_once(f"reshare {key} --to a b c -t 2 --approve", "/reshare/")
        [rid] = (str(each.rid) for each in site.a.reshares().results if each.public_key == key)
        until(lambda rid=rid: site.a.reshare(rid).stored, 3)
        assert site.lose(f"carry {rid}").exit_code == 0
        before = len(list(site.a.each(Vertex.decisions())))
        site.lose(f"{verb} {rid} a --yes")
        until(lambda rid=rid: [each.vote for each in site.a.reshare(rid).parties if each.here], [vote], 10)
        assert len(list(site.a.each(Vertex.decisions()))) <= before + 1


def waivers(site: Site) -> None:
    key = site.new_key()[0].public_key
    site.run(*f"reshare {key} --to a b c -t 2 --approve --no-watch".split())
    [rid] = (str(each.rid) for each in site.a.reshares().results if each.public_key == key)
    until(lambda: len(site.a.reshare(rid).party_names), 3)
    site.run("peers", "lost", "c", "--at", "a")
    until(lambda: site.a.reshare(rid).alarms, ("share_missing",))
    site.acts_once(f"waive {rid} a --checked-with-holders --yes", "decision.taken")
    assert [holder.loss for holder in site.a.reshare(rid).new_holders if holder.waived] == ["recorded"]
    site.run("peers", "found", "c", "--at", "a")


def move_in_rooms(site: Site) -> None:
    site.new_key()
    line = "move --from b --to c"
    site.proxy.pattern = "POST .*/moves$"
    assert "only for the keys" in site.run(*line.split()).stderr
    site.proxy.pattern = None
    assert len(site.quorum.keys()) == 1
    site.run(*line.split(), "--timeout", "0")
    for vertex in site.quorum.vertices.values():
        [move] = vertex.moves().results
        vertex.approve_move(move.move_id)
    site.reshares_once(f"{line} --timeout 60", "/reshare/")


def plans(site: Site) -> None:
    for line in ("refresh {}", "reshare {} --to a,b,c -t 2", "move {} --from b --to c"):
        resumed = site.acts_once(f"{line.format(site.new_key()[0].public_key)} {THROUGH_A}", "plan.asked")
        assert resumed.exit_code == 0, resumed.output
    operation = site.a.operation(resumed.stdout.strip())
    moves = len(site.a.moves().results)
    assert site.lose(f"continue {operation.move_ids[0]} --at a --no-watch").exit_code == 0
    assert len(site.a.moves().results) == moves
    assert site.acts_once(f"cancel {operation.operation_id} --at a", "plan.cancelled").exit_code == 0


def decisions(site: Site) -> None:
    for answer, event in (
        ("reject {}", "decision.rejected"),
        ("approve {} --keys-a-day 1", "standing_approval.created"),
    ):
        earlier = set(site.open_decisions("b"))
        assert site.acts_once(f"keygen -t 2 a b --scheme ed25519 {THROUGH_A}", "plan.asked").exit_code == 0
        until(lambda earlier=earlier: len(set(site.open_decisions("b")) - earlier), 1)
        [decision] = set(site.open_decisions("b")) - earlier
        site.acts_once(f"decisions {answer.format(decision)} --at b --yes", event, at="b")
    until(lambda: [share.state for share in site.a.keys().results].count("active"), 1)
    [standing] = site.quorum.vertices["b"].standing_approvals().results
    site.acts_once(f"standing-approvals end {standing.standing_approval_id} --at b", "standing_approval.ended", at="b")


def recovery_kits(site: Site) -> None:
    new = enrolment(7, site.a.custodian_challenge(public_text(public(7))).challenge)
    enrol = "custodians enrol {name} {public_key} --fingerprint {fingerprint} --code {code} --outside --at a"
    site.acts_once(enrol.format_map(new), "custodian.enrolled", check=DECISIONS)
    site.acts_once("custodians remove safe7 --at a", "custodian.removed")
    holders, key = site.cluster.vertices[:2], site.new_key()[0].public_key
    for name, file in zip("ab", offline.CUSTODIANS, strict=True):
        kits.enrol(holders, f"safe-{name}", name, read_key(file))
    earlier = {name: set(site.open_decisions(name)) for name in "ab"}
    operation_id = site.acts_once(f"kits make {key} {THROUGH_A}", "plan.asked").stdout.strip()
    for name in "ab":
        until(lambda name=name: len(set(site.open_decisions(name)) - earlier[name]), 1)
        site.quorum.vertices[name].approve(*set(site.open_decisions(name)) - earlier[name])
    site.a.wait_for_operation(operation_id)
    Path("kit").write_text(site.a.download_kits(key_id=key))
    offline.run("drill", "kit", "--key", offline.CUSTODIANS[0], "--out", "drill")
    assert site.acts_once("kits add-drills drill --at a", "kit.drilled").stdout == "new drills: 0\n"


def backups(site: Site) -> None:
    key = site.new_key()[0].public_key
    save = f"backup save {key} file --at a"

    def approve_export() -> None:
        site.a.approve(json.loads(site.run("--json", *save.split()).stderr)["failures"][""]["decision_id"])

    approve_export()
    assert "waits for operators" in site.acts_once(save, "share.exported", "/backup/").stderr
    approve_export()  # a vertex stores no backup, so getting the file takes a second export
    assert site.run(*save.split()).exit_code == 0
    assert "already has this share" in site.acts_once("backup restore file --at c", "share.restored", at="c").stderr
    site.acts_once(f"backup agree {key} --at c --yes", "share.suspension_lifted", at="c")


def users(site: Site) -> None:
    repeated = site.acts_once(f"users create u{token_hex(4)} --tokens new --at a", "user.created", "/create-user")
    assert "user_name_already_exists" in repeated.stderr


def refusals(site: Site) -> None:
    key = site.new_key()[0].public_key
    save = f"backup save {key} file --at b".split()
    site.quorum.vertices["b"].approve(json.loads(site.run("--json", *save).stderr)["failures"][""]["decision_id"])
    assert site.run(*save).exit_code == 0
    site.run(*f"reshare {key} --to a c -t 2 --approve --no-watch".split())
    [rid] = (str(each.rid) for each in site.a.reshares().results if each.public_key == key)
    site.run(*f"confirm {rid} a --yes".split())
    until(lambda: site.a.reshare(rid).state, "clean")
    site.acts_once("peers refuses b --at a", "decision.taken", check=DECISIONS)


def peer_changes(site: Site) -> None:
    site.new_key()
    for verb in ("lost", "found", "stolen"):
        site.acts_once(f"peers {verb} b --at a", "decision.taken", check=DECISIONS)
    assert site.lose("peers suspend c --at a").stdout.startswith("c is suspended")
    site.acts_once("peers resume c --at a", "peer.resumed", check=DECISIONS)
    assert site.lose("peers limit c --at a").stdout.startswith("c is receipts_only")
    assert site.lose("peers relay-revoked c --at a").exit_code == 0
    site.acts_once("peers remove c --at a --yes --despite-keys", "peer.removed")
    site.acts_once(f"peers accept c {site.quorum.vertices['c'].card().card} --at a", "peer.accepted", check=DECISIONS)


def renewal(site: Site) -> None:
    site.acts_once("renewal prepare --at a", "renewal.prepared")
    site.acts_once("renewal switch --not-stolen --yes --at a", "node.renewed", check=DECISIONS)
    assert "waiting for b, c" in site.lose("renewal continue --at a").stdout
    for name in "bc":
        site.quorum.vertices[name].accept_peer("a", site.a.card().card, replace=True)
    until(lambda: site.a.renewal().peers, ())


# The commands that each scenario covers. tests/client/test_lost_responses.py has the payments, and checks for gaps.
SCENARIOS: dict[Callable[[Site], None], Sequence[str]] = {
    signatures: ["sign"],
    bitcoin_wallet: ["import", "psbt"],
    decisions: ["keygen", "decisions approve", "decisions reject", "standing-approvals end"],
    recovery_kits: ["custodians enrol", "custodians remove", "kits make", "kits add-drills"],
    keys_in_rooms: ["keygen", "rename", "refresh"],
    reshares_in_rooms: ["reshare", "carry", "confirm", "abort"],
    waivers: ["waive"],
    move_in_rooms: ["move"],
    plans: ["refresh", "reshare", "move", "continue", "cancel"],
    backups: ["backup save", "backup restore", "backup agree"],
    users: ["users create"],
    refusals: ["peers refuses"],
    peer_changes: [
        f"peers {verb}"
        for verb in ("lost", "found", "stolen", "suspend", "resume", "limit", "relay-revoked", "remove", "accept")
    ],
    renewal: ["renewal prepare", "renewal switch", "renewal continue"],  # last, because its moves stay open
}


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_advice_after_a_lost_response_acts_once(scenario: Callable[[Site], None], site: Site) -> None:
    site.untested = set(SCENARIOS[scenario])
    scenario(site)
    assert not site.untested
