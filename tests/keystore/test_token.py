"""Tests of the keystore with a PKCS#11 token: the attributes of its keys, lost logins, and errors of the token."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pkcs11
import pytest

from keystore import KeyGone, Keystore, KeystoreClosed, KeystoreUnavailable
from keystore import token as token_module
from keystore.token import Token, TokenAccess
from tests.keystore.providers import PIN, SECRET, SOFTHSM, Pkcs11, empty_token


@pytest.fixture
def place(tokens: Path, tmp_path: Path) -> Iterator[Pkcs11]:
    yield Pkcs11(tmp_path / "keystore")
    empty_token()


def test_key_cannot_be_read_from_the_token(place: Pkcs11) -> None:
    store = place.open()
    ref = store.keys.make()
    with Token(place.access())._locked_session() as session:
        (key,) = session.get_objects({pkcs11.Attribute.LABEL: store.id[:8] + ref})
        wanted = ("TOKEN", "PRIVATE", "SENSITIVE", "EXTRACTABLE", "NEVER_EXTRACTABLE", "MODIFIABLE", "WRAP", "DERIVE")
        found = {name: key[getattr(pkcs11.Attribute, name)] for name in wanted}
        with pytest.raises(pkcs11.PKCS11Error):
            key[pkcs11.Attribute.VALUE]
    off = ("EXTRACTABLE", "MODIFIABLE", "WRAP", "DERIVE")
    assert found == {name: name not in off for name in wanted}


def test_key_destroyed_by_another_process_is_gone(place: Pkcs11) -> None:
    store = place.open()
    ref = store.keys.make()
    sealed = store.keys.wrap(ref, SECRET, b"")
    child = os.fork()
    if child == 0:
        try:
            other = place.open()
            assert other.keys.unwrap(ref, sealed, b"") == SECRET
            other.keys.destroy(ref)
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    with pytest.raises(KeyGone):
        store.keys.unwrap(ref, sealed, b"")


def test_after_an_error_the_next_call_logs_in_again(place: Pkcs11, monkeypatch: pytest.MonkeyPatch) -> None:
    store = place.open()
    ref = store.keys.make()
    with monkeypatch.context() as patch:
        patch.setattr(Token, "_find_keys", place.refusing("SessionHandleInvalid", session_is_locked=True))
        with pytest.raises(KeystoreUnavailable, match="SessionHandleInvalid"):
            store.keys.exists(ref)
    assert store.keys.exists(ref)


def test_lost_login_is_not_taken_for_a_destroyed_key(place: Pkcs11) -> None:
    store = place.open()
    ref = store.keys.make()
    logout(store)
    with pytest.raises(KeystoreUnavailable, match="no longer in the token"):
        store.keys.exists(ref)
    assert store.keys.exists(ref), "the next call must log in again"


@pytest.mark.parametrize("call", ["exists", "destroy", "wrap", "unwrap"])
def test_key_counts_as_destroyed_only_if_the_login_is_still_valid(
    place: Pkcs11, monkeypatch: pytest.MonkeyPatch, call: str
) -> None:
    # A token hides all keys after a logout, so a key could wrongly count as destroyed. A call that finds no key must
    # therefore check that it is logged in, before it releases the token's lock.
    store = place.open()
    ref = store.keys.make()
    sealed = store.keys.wrap(ref, SECRET, b"")
    arguments = {"wrap": (ref, SECRET, b""), "unwrap": (ref, sealed, b"")}.get(call, (ref,))
    locked_session = Token._locked_session

    @contextmanager
    def lock_and_close(token: Token, **options: bool) -> Iterator[Any]:
        with locked_session(token, **options) as session:
            yield session
        token._reset()

    logout(store)
    with monkeypatch.context() as patch:
        patch.setattr(Token, "_locked_session", lock_and_close)
        with pytest.raises(KeystoreUnavailable, match="no longer in the token"):
            getattr(store.keys, call)(*arguments)
    assert store.keys.unwrap(ref, sealed, b"") == SECRET


def test_list_is_complete_after_a_lost_login(place: Pkcs11) -> None:
    store = place.open()
    ref = store.keys.make()
    logout(store)
    assert store.keys.list() == [ref]


def logout(store: Keystore) -> None:
    """End this process's login to the token, as happens when the token is removed and inserted again."""
    library = pkcs11.lib(SOFTHSM)
    library.reinitialize()
    store.keys._token._session = library.get_token(token_label="one").open(rw=True)  # type: ignore[attr-defined]


def test_thread_stops_waiting_for_a_busy_token(place: Pkcs11, monkeypatch: pytest.MonkeyPatch) -> None:
    store = place.open()
    monkeypatch.setattr(token_module, "WAIT_SECONDS", 0.05)
    with Token(place.access())._locked_session(), pytest.raises(KeystoreUnavailable, match="busy"):
        store.keys.list()
    assert store.keys.list() == []


REFUSED = {
    "no such module": (TokenAccess("/nonexistent/module.so", "one", PIN), KeystoreUnavailable),
    "no such token": (TokenAccess(SOFTHSM, "nobody's", PIN), KeystoreUnavailable),
    "a wrong PIN": (TokenAccess(SOFTHSM, "three", "4321"), KeystoreClosed),
}


@pytest.mark.parametrize(("access", "error"), REFUSED.values(), ids=REFUSED)
def test_token_that_cannot_be_opened_is_refused(tokens: Path, access: TokenAccess, error: type[Exception]) -> None:
    with pytest.raises(error):
        Token(access)
