"""Tests of the commands for Bitcoin's wallets: `psbt` with the files that wallets save, and `keys KEY`."""

import json
from base64 import b64encode, encodebytes
from pathlib import Path
from typing import Any

import httpx
import pytest
from vertex_client.cli import failures, psbt_files

from tests.client.vertices import Cluster, accepted, key_share, ok, operation
from tests.transactions.bitcoin import samples
from transactions.bitcoin import MAX_PSBT, with_signatures

ROUTE = "/wallets/bitcoin/psbt"
WALLET, OTHER = samples.wallet(), samples.wallet(secret=b"\7" * 32)
PUBLIC, DRAFT = WALLET.public_key.hex(), samples.draft(WALLET)
UNSIGNED = DRAFT.encode()
SIGNED = with_signatures(UNSIGNED, WALLET, samples.signatures(UNSIGNED, WALLET))
TEXT, ANSWER = samples.text(UNSIGNED), {"psbt": samples.text(SIGNED), "txid": DRAFT.txid}
FACTS = {
    "addresses": {"ethereum": "0x" + "ab" * 20, "bitcoin": WALLET.address((0, 0))},
    "xpub": WALLET.xpub,
    "zpub": WALLET.zpub,
    "descriptors": list(WALLET.descriptors),
}


def vertex(answer: Any = ANSWER, **fields: Any) -> dict[str, Any]:
    share = key_share(**{"public_key": PUBLIC} | fields)
    shares = [key_share(key_id="other", gid="bb", public_key=OTHER.public_key.hex()), share]
    return {"/keys": {"results": shares, "next": None}, "/keys/k": share, f"/keys/{share['public_key']}": share} | {
        ROUTE: answer
    }


@pytest.fixture(autouse=True)
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    Path("pay.psbt").write_bytes(UNSIGNED)
    return Path("pay.psbt")


def files() -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in Path().iterdir()}


# For each case: the wallet's file, and the signed file.
FORMS = {
    "binary": (UNSIGNED, SIGNED),
    "base64": (TEXT.encode(), b64encode(SIGNED)),
    "from Notepad": (f"{TEXT}\r\n".encode("utf-8-sig"), b64encode(SIGNED) + b"\n"),
    "from PowerShell": (f"{TEXT}\r\n".encode("utf-16"), b64encode(SIGNED) + b"\n"),
    "wrapped": (encodebytes(UNSIGNED).replace(b"\n", b"\r\n"), b64encode(SIGNED) + b"\n"),
    "quoted, without padding": (f' "{TEXT.rstrip("=")}"'.encode(), b64encode(SIGNED)),
    "hex": (f"0x{UNSIGNED.hex().upper()}\n".encode(), SIGNED.hex().encode() + b"\n"),
}


@pytest.mark.parametrize(("unsigned", "signed"), FORMS.values(), ids=FORMS)
def test_signed_file_has_the_form_of_the_wallets_file(run: Any, file: Path, unsigned: bytes, signed: bytes) -> None:
    file.write_bytes(unsigned)
    cluster = Cluster(a=vertex())
    ran = run(cluster, "psbt", "pay.psbt")
    assert (ran.exit_code, cluster.memories["a"].bodies) == (0, [{"key_id": PUBLIC, "psbt": TEXT}])
    assert files() == {"pay.psbt": unsigned, "pay-signed.psbt": signed}
    assert [part in ran.stdout for part in (DRAFT.txid, "pay-signed.psbt", "broadcast")] == [True] * 3


BAD_FILES = {
    "empty": (b"\r\n", "is empty"),
    "a text": (b"Pay Bob, please.\n", "not a PSBT"),
    "a picture": (b"\x89PNG\r\n\x1a\n\0\0", "not a PSBT"),
    "a raw transaction": (DRAFT.transaction(), "raw transaction"),
    "a raw transaction in hex": (DRAFT.transaction().hex().encode(), "raw transaction"),
    "binary through PowerShell": (UNSIGNED.decode("cp437").encode("utf-16"), "text conversion"),
    "JSON": (json.dumps({"psbt": TEXT}).encode(), "extra text"),
    "half a byte of hex": (UNSIGNED.hex()[:-1].encode(), "truncated"),
    "above the vertex's limit": (UNSIGNED + bytes(MAX_PSBT), f"{MAX_PSBT:,} bytes"),
    "huge": (b" " * (5 << 20), "larger than the limit"),
}


@pytest.mark.parametrize("case", BAD_FILES)
def test_bad_file_is_refused_before_any_call(run: Any, file: Path, case: str) -> None:
    data, cause = BAD_FILES[case]
    file.write_bytes(data)
    cluster = Cluster(a=vertex())
    for ran in (run(cluster, "psbt", "pay.psbt"), run(cluster, "psbt", "-", input=data)):
        assert (ran.exit_code, cause in ran.stderr) == (failures.USAGE, True), ran.stderr
    assert (cluster.memories["a"].requests, list(files())) == ([], ["pay.psbt"])


def test_client_has_the_vertexs_limit() -> None:
    assert psbt_files.MAX_PSBT == MAX_PSBT


def test_standard_input_goes_to_standard_output(run: Any) -> None:
    ran = run(Cluster(a=vertex()), "psbt", "-", input=UNSIGNED)
    assert (ran.stdout_bytes, DRAFT.txid in ran.stderr, list(files())) == (SIGNED, True, ["pay.psbt"])
    ran = run(Cluster(a=vertex()), "--json", "psbt", "-", "--output", "out", input=TEXT)
    assert (json.loads(ran.stdout), files()["out"]) == (ANSWER | {"file": "out"}, b64encode(SIGNED))


def test_no_file_is_overwritten(run: Any) -> None:
    Path("pay-signed.psbt").write_bytes(b"mine")
    cluster = Cluster(a=vertex())
    for output, cause in {"pay.psbt": "already exists", "none/out": "can't be written", ".": "exists"}.items():
        ran = run(cluster, "psbt", "pay.psbt", "--output", output)
        assert (ran.exit_code, cause in ran.stderr, cluster.memories["a"].bodies) == (failures.USAGE, True, [])
    assert run(cluster, "psbt", "pay.psbt").exit_code == 0
    assert files() == {"pay.psbt": UNSIGNED, "pay-signed.psbt": b"mine", "pay-signed-2.psbt": SIGNED}


def test_signature_is_printed_if_its_file_has_appeared_meanwhile(run: Any) -> None:
    def answer(request: httpx.Request) -> httpx.Response:
        if request.method == "POST":
            Path("pay-signed.psbt").write_bytes(b"mine")
        return ok(vertex()[request.url.path])

    cluster = Cluster(a={})
    cluster.memories["a"].answers = answer
    ran = run(cluster, "psbt", "pay.psbt")
    assert (ran.exit_code, ran.stdout, files()["pay-signed.psbt"]) == (failures.USAGE, f"{ANSWER['psbt']}\n", b"mine")


@pytest.mark.parametrize("secret", [b"\1" * 32, b"\2" * 32], ids=["odd", "even"])
def test_taproot_key_is_found_by_its_fingerprint(run: Any, file: Path, secret: bytes) -> None:
    wallet = samples.wallet(True, secret=secret)
    file.write_bytes(samples.psbt(wallet))
    cluster = Cluster(a=vertex(scheme="bip340", public_key=wallet.public_key[1:].hex()))
    assert run(cluster, "psbt", "pay.psbt").exit_code == 0
    assert cluster.memories["a"].bodies[0]["key_id"] == wallet.public_key[1:].hex()


def test_key_is_never_guessed(run: Any, file: Path) -> None:
    both = DRAFT.inputs + samples.draft(OTHER).inputs
    cluster = Cluster(a=vertex())
    for psbt in (samples.psbt(samples.wallet(secret=b"\1" * 32)), samples.Draft(both, DRAFT.outputs).encode()):
        file.write_bytes(psbt)
        ran = run(cluster, "psbt", "pay.psbt")
        assert (ran.exit_code, "--key" in ran.stderr, cluster.memories["a"].bodies) == (failures.USAGE, True, [])
    assert run(cluster, "psbt", "pay.psbt", "--key", PUBLIC[:8], "--signer", "b", "c").exit_code == 0
    assert cluster.memories["a"].bodies == [{"key_id": PUBLIC, "psbt": samples.text(psbt), "signers": ["b", "c"]}]


@pytest.mark.parametrize("key", [[], ["--key", PUBLIC]], ids=["found", "named"])
def test_one_of_several_vertices_must_be_named(run: Any, key: list[str]) -> None:
    cluster = Cluster(a=vertex(), b=vertex())
    assert "a, b with --through" in run(cluster, "psbt", "pay.psbt", *key).stderr
    assert run(cluster, "psbt", "pay.psbt", "--through", "b", *key).exit_code == 0
    assert [len(each.bodies) for each in cluster.memories.values()] == [0, 1]


def test_refusal_leaves_no_file_and_a_wait_gets_the_signature(run: Any, no_pauses: None) -> None:
    waits = httpx.Response(400, json={"err_type": "policy_validation_failed", "err_msg": "m", "decision_id": "D"})
    ran = run(Cluster(a=vertex(waits)), "psbt", "pay.psbt")
    assert (ran.exit_code, "--wait 2h" in ran.stderr, list(files())) == (failures.FAILED, True, ["pay.psbt"])
    states = [operation(), operation(state="done", status=200, result=ANSWER)]
    ran = run(Cluster(a=vertex(accepted()) | {"/operations/O": states}), "psbt", "pay.psbt", "--wait", "2h")
    assert (ran.exit_code, files()["pay-signed.psbt"]) == (0, SIGNED)


@pytest.mark.parametrize("names", ["a", "ab"])
def test_addresses_and_descriptors_are_printed_whole(run: Any, names: str) -> None:
    cluster = Cluster(**{name: vertex(**FACTS) for name in names})
    lines = dict(line.split() for line in run(cluster, "keys", PUBLIC[:8]).stdout.splitlines())
    receive, change = WALLET.descriptors
    expected = FACTS["addresses"] | {"xpub": WALLET.xpub, "zpub": WALLET.zpub, "receive": receive, "change": change}
    assert expected.items() <= lines.items()
    assert FACTS.items() <= json.loads(run(cluster, "--json", "keys", PUBLIC).stdout).items()


def test_addresses_about_which_vertices_differ_are_not_printed(run: Any) -> None:
    lie = FACTS | {"addresses": {"bitcoin": samples.BOB}}
    ran = run(Cluster(a=vertex(**FACTS), b=vertex(**lie)), "keys", PUBLIC)
    assert (ran.exit_code, ran.stdout, "a and b report different addresses" in ran.stderr) == (
        failures.FAILED,
        "",
        True,
    )
    assert WALLET.xpub in run(Cluster(a=vertex(), b=vertex(**FACTS)), "keys", PUBLIC).stdout
    assert "no addresses" in run(Cluster(a=vertex()), "keys", PUBLIC).stdout
