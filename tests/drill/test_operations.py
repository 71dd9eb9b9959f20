"""The operations drill: processes, servers and keys are replaced while three companies sign without a pause."""

import secrets
import time
from collections.abc import Iterator
from functools import partial

import pytest

from tests.drill.signing import Signing
from tests.image.engine import call
from tests.image.installation import Installation, until_holds
from tests.vertices.outside import Party, keygen, new_party, room, sign, sign_body

IN_A_ROW = 100  # calls that must succeed in a row after a server's restart


@pytest.fixture(scope="module")
def alpha(companies: list[Installation], relay: Installation) -> Installation:
    """The company whose processes are restarted and replaced. This company and the relay run two instances of each
    process.
    """
    alpha = companies[0]
    for installation, service in ((alpha, "web"), (alpha, "worker"), (alpha, "listen"), (relay, "relay")):
        installation.compose("up", "--detach", f"--scale={service}=2", service)
        assert len(installation.containers(service)) == 2
    alpha.wait_ready()
    return alpha


@pytest.fixture(scope="module")
def parties(companies: list[Installation]) -> dict[str, Party]:
    """The parties of a 2-of-3 key, by the name of their company."""
    made = [new_party(company.url, company.secret("admin_token")) for company in companies]
    keygen(made, 2)
    return {company.name: party for company, party in zip(companies, made, strict=True)}


@pytest.fixture
def signing(alpha: Installation, parties: dict[str, Party]) -> Iterator[Signing]:
    """Two clients that sign without a pause: one needs the company alpha, and the other doesn't."""
    a, b, c = parties.items()
    with Signing([(a, b), (b, c)]) as signing:
        until_holds(lambda: signing.signed(0) > 0)
        yield signing


@pytest.mark.parametrize("service", ["web", "worker", "listen", "relay"])
@pytest.mark.parametrize("how", ["restart", "kill"])
def test_only_the_calls_of_a_process_fail_when_it_ends(
    signing: Signing, alpha: Installation, relay: Installation, service: str, how: str
) -> None:
    container = (relay if service == "relay" else alpha).containers(service)[0]
    begun = time.monotonic()
    call(how, container)
    time.sleep(3)
    call("start", container)
    time.sleep(5)
    # Each client may fail to get one signature. This counts as two failed calls, because two parties sign.
    assert len(signing.failed(begun)) <= 2 * signing.clients, signing.failed(begun)
    now = time.monotonic()
    until_holds(lambda: signing.signed(now) > 0)


@pytest.mark.parametrize("service", ["postgres", "redis"])
def test_calls_are_refused_while_a_server_is_stopped_and_succeed_afterwards(
    signing: Signing, alpha: Installation, parties: dict[str, Party], service: str
) -> None:
    [container] = alpha.containers(service)
    call("stop", container)
    party = parties[alpha.name]
    for _ in range(5):
        body = sign_body(party, room(parties["beta"], 2))
        assert party.user.call("POST /ecdsa/sign", body).error == (503, "not_ready")
        time.sleep(1)
    call("start", container)
    _assert_recovered(signing, alpha)


def test_signing_continues_after_the_relay_lost_its_data(
    signing: Signing, alpha: Installation, relay: Installation
) -> None:
    call("restart", relay.containers("redis")[0])
    _assert_recovered(signing, alpha)


def test_no_call_fails_while_the_secret_key_is_replaced(signing: Signing, alpha: Installation) -> None:
    begun = time.monotonic()
    (alpha.directory / "secrets/secret_key").write_text(secrets.token_hex(32))
    _restart_in_turn(alpha, "listen", "web", "worker")
    _assert_no_call_failed(signing, begun)


def test_no_call_fails_while_the_master_key_is_replaced(signing: Signing, alpha: Installation) -> None:
    begun = time.monotonic()
    files = {name: alpha.directory / "secrets" / name for name in ("master_key", "master_key_other")}
    old, new = files["master_key"].read_text(), secrets.token_hex(32)
    for current, other in ((old, new), (new, old)):
        files["master_key"].write_text(current)
        files["master_key_other"].write_text(other)
        _restart_in_turn(alpha, "worker")
    assert "none left" in alpha.manage("worker", "keystore_rotate")
    files["master_key_other"].write_text("")
    _restart_in_turn(alpha, "worker")
    _assert_no_call_failed(signing, begun)


def test_lost_database_is_restored_with_its_newest_key_while_other_companies_sign(
    signing: Signing, alpha: Installation, companies: list[Installation], parties: dict[str, Party]
) -> None:
    begun = time.monotonic()
    [postgres], [backup] = alpha.containers("postgres"), alpha.containers("backup")
    until_holds(lambda: call("exec", backup, "find", "/backup", "-path", "*/whole/*/base.tar.gz") != "")
    newest = [new_party(company.url, company.secret("admin_token")) for company in companies]
    keygen(newest, 2)
    time.sleep(1)
    processes = [each for service in ("web", "worker", "listen") for each in alpha.containers(service)]
    call("stop", *processes)
    call(
        "exec", postgres, "sh", "-c", "mv $PGDATA/base $PGDATA/lost && rm -rf $PGDATA/lost"
    )  # simulates the loss of the disk
    call("kill", postgres)
    print(alpha.compose("run", "--rm", "restore"))
    call("start", postgres)
    call("start", *processes)
    alpha.wait_ready()
    sign(newest[:2])
    sign(list(parties.values())[:2])
    assert "nothing is wrong" in alpha.manage("worker", "doctor")
    assert [each for each in signing.failed(begun) if each.party == "gamma"] == []
    assert signing.signed(begun) > 0


def _assert_recovered(signing: Signing, company: Installation) -> None:
    """Wait until the latest calls at a company have all succeeded."""
    back = time.monotonic()

    def have_succeeded(count: int) -> bool:
        errors = [call.error for call in signing.calls if call.party == company.name and call.begun >= back]
        return errors[-count:] == [""] * count

    try:
        # One wait for all the calls would also test the host's speed.
        for count in range(1, IN_A_ROW + 1):
            until_holds(partial(have_succeeded, count))
    except AssertionError:
        pytest.fail(f"{signing.signed(back)} calls succeeded. Failed: {signing.failed(back)[-10:]}{company.logs()}")


def _restart_in_turn(alpha: Installation, *services: str) -> None:
    """Restart the processes of each service one after the other, so that one of them is always ready."""
    for service in services:
        for container in alpha.containers(service):
            call("restart", "-t", "35", container)
            until_holds(lambda container=container, service=service: _is_ready(container, service))


def _is_ready(container: str, service: str) -> bool:
    try:
        call("exec", container, "python", "-m", "vertex.probe", service)
    except Exception:
        return False
    return True


def _assert_no_call_failed(signing: Signing, since: float) -> None:
    now = time.monotonic()
    until_holds(lambda: signing.signed(now) > 0)
    assert signing.failed(since) == []
