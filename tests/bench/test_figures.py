"""Tests of the benchmark. Its figures must have the documented names and form, and must measure the right things."""

import json
from dataclasses import replace
from unittest.mock import patch

import pytest
from coincurve import PrivateKey

from mpc.hashing import TH
from mpc.identity import Identity
from tests.tools.bench import __main__ as command
from tests.tools.bench import cpu, schnorr
from tests.tools.bench.figures import Figure, of_times, quantile
from tests.tools.bench.payments import check_signature, payment
from transactions.ethereum import keccak256


@pytest.mark.parametrize(
    ("values", "share", "expected"),
    [
        ([3.0], 0.95, 3.0),
        ([1.0, 9.0], 0.5, 5.0),
        ([9.0, 1.0, 2.0], 0.5, 2.0),
        ([float(each) for each in range(101)], 0.95, 95.0),
        ([float(each) for each in range(101)], 0.5, 50.0),
    ],
)
def test_quantile_interpolates_between_values(values: list[float], share: float, expected: float) -> None:
    assert quantile(values, share) == expected


@pytest.mark.parametrize(("seconds", "over"), [([0.1, 0.2, 0.3], True), ([0.1, 0.1, 0.3], False)])
def test_figure_is_printed_as_one_line_of_json(
    seconds: list[float], over: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    replace(of_times("sign rest p50 2-of-3", seconds), bar=120.0).show()
    out, err = capsys.readouterr()
    assert out.count("\n") == 1
    assert json.loads(out) == {
        "name": "sign rest p50 2-of-3",
        "value": pytest.approx(1000 * sorted(seconds)[1]),
        "unit": "ms",
        "bar": 120.0,
        "n": 3,
        "min": 100.0,
        "max": 300.0,
    }
    assert ("over the bar" in err) is over


@pytest.mark.parametrize(("value", "missed"), [(1.4, True), (1.5, False), (1.6, False)])
def test_figure_can_have_a_lower_bar(value: float, missed: bool, capsys: pytest.CaptureFixture[str]) -> None:
    Figure("rate ratio", value, "", 1.5, at_least=True).show()
    out, err = capsys.readouterr()
    assert json.loads(out) == {"name": "rate ratio", "value": value, "unit": "", "at least": 1.5}
    assert (bool(err), "under the bar of 1.5" in err) == (missed, missed)


def test_signature_of_another_payment_or_key_stops_the_benchmark() -> None:
    key, fields = PrivateKey(), payment(1)
    signature = {"der": key.sign(bytes.fromhex(fields["msg"]), hasher=keccak256).hex()}
    check_signature(key.public_key.format().hex(), fields, signature)
    for signer, signed in ((key, payment(2)), (PrivateKey(), fields)):
        with pytest.raises(RuntimeError, match="wrong signature"):
            check_signature(signer.public_key.format().hex(), signed, signature)


def test_all_figures_of_the_other_schemes_are_measured() -> None:
    figures = {figure.name: figure for figure in schnorr.measure(runs=1)}
    assert set(figures) == {
        f"{what} {unit} {scheme} {quorum}"
        for what in ("keygen", "sign")
        for unit in ("cpu", "bytes")
        for scheme in ("ed25519", "bip340")
        for quorum in ("2-of-3", "3-of-5")
    }
    assert all(figure.value > 0 for figure in figures.values())
    # A signer sends 128 bytes (Ed25519) or 130 bytes (BIP340) of protocol data. Everything else adds less than 1.3 kB.
    assert all(128 < figures[f"sign bytes {scheme} 2-of-3"].value < 1_400 for scheme in ("ed25519", "bip340"))


@pytest.fixture
def parties() -> list[Identity]:
    return sorted((Identity(TH("test", name)) for name in (b"a", b"b")), key=lambda one: one.public)


def test_session_in_memory_runs_the_real_protocol(parties: list[Identity]) -> None:
    made = cpu.run_keygen(parties, 2)
    names = {one.public for one in parties}
    assert len({result.digest for result in made.results.values()}) == 1
    signed = cpu.run_sign(parties, made.results)
    assert len(set(signed.results.values())) == 1
    assert set(signed.cpu) == set(signed.posted) == names
    assert all(seconds > 0 for seconds in signed.cpu.values())
    # A signer sends 48,852 bytes of protocol data. Everything else adds about 2 kB at most.
    assert all(49_000 < size < 51_000 for size in signed.posted.values())
    refreshed = cpu.run_refresh(parties, made.results, 2)
    assert len({result.gid_new for result in refreshed.results.values()}) == 1
    assert all(result.share is not None for result in refreshed.results.values())


def names_of(figures: list[Figure]) -> list[str]:
    assert all(figure.value > 0 and json.loads(figure.line())["unit"] == figure.unit for figure in figures)
    return [figure.name for figure in figures]


def test_all_figures_of_a_quorum_are_measured() -> None:
    with patch.object(cpu, "QUORUMS", ((2, 3),)):
        figures = list(cpu.measure(runs=1))
    kinds = ("cpu", "bytes")
    assert names_of(figures) == [
        "cpu yardstick",
        *(f"{what} {kind} 2-of-3" for what in ("sign", "keygen", "reshare") for kind in kinds),
        "sign payload per pair",
        "setup payload per pair",
        "cpu yardstick",
    ]
    by_name = {figure.name.removesuffix(" 2-of-3"): figure for figure in figures}
    assert (by_name["sign payload per pair"].bar, by_name["setup payload per pair"].bar) == (49_000, 15_500)
    assert 4_720 + 44_068 + 64 < by_name["sign payload per pair"].value <= 49_000
    assert 65 + 8_480 + 6_144 + 64 < by_name["setup payload per pair"].value <= 15_500


def test_protocols_are_measured_with_the_allocator_of_the_workers(monkeypatch):
    monkeypatch.setenv("GLIBC_TUNABLES", "glibc.malloc.arena_max=2")
    monkeypatch.setattr("sys.argv", ["bench", "--only", "service"])
    with patch("os.execve", side_effect=SystemExit) as restart, pytest.raises(SystemExit):
        command.main()
    *_, environment = restart.call_args.args
    assert (environment["PYTHONMALLOC"], "perturb" in environment["GLIBC_TUNABLES"]) == ("malloc", True)
    with patch.dict("os.environ", environment), patch("os.execve") as restart:
        command.restart_with_allocator()
    assert not restart.called


def test_large_quorum_is_measured_less_often() -> None:
    with patch.object(cpu, "QUORUMS", ((2, 2),)), patch.object(cpu, "MANY", 1):
        figures = {figure.name: figure for figure in cpu.measure(runs=50)}
    assert figures["sign cpu 2-of-2"].more["n"] == 2 * 50 // 25
    assert figures["keygen cpu 2-of-2"].more["n"] == 2
