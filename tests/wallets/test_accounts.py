"""The addresses with which a user signs, and the routes that register and list them."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from coincurve import PrivateKey
from Crypto.Hash import keccak
from django.db import connection
from django.utils import timezone

from keys.models import KeyShare
from keys.users import user_delete
from tests.api import Api, error_of
from tests.keys.factories import CHAIN, NO_KEY, SECRET, new_active_key, new_key
from tests.references import secp256k1
from transactions.ethereum import checksum_address
from vertex.errors import ApiError
from wallets.ethereum import accounts
from wallets.ethereum.accounts import Signer, addresses_of, path_of, signer_of
from wallets.models import Account

BAD = (400, "bad_request_params")


def address(secret: int) -> str:
    point = PrivateKey.from_int(secret).public_key.format(compressed=False)
    return checksum_address(keccak.new(digest_bits=256, data=point[1:]).digest()[-20:])


def child(index: int) -> int:
    return secp256k1.private_child(SECRET, bytes.fromhex(CHAIN), index)[0]


def key_with(api: Api, secret: int = SECRET, **fields: Any) -> KeyShare:
    return new_active_key(api, public_key=PrivateKey.from_int(secret).public_key.format(), **fields)


def erase(key: KeyShare) -> None:
    KeyShare.objects.filter(id=key.id).update(state="erased", sealed_share=None, data_key=None)


def register(api: Api, key: KeyShare, path: Any) -> Any:
    return api.call(f"POST /keys/{key.id}/accounts", {"derivation_path": path})


def assert_unknown(api: Api, wanted: str, words: str = "API user's accounts") -> None:
    with pytest.raises(ApiError, match=words) as caught:
        signer_of(api.user, wanted)
    assert caught.value.err_type == "key_id_not_exists"


def test_only_the_users_ecdsa_keys_that_can_sign_are_listed(alice: Api, bob: Api) -> None:
    key_with(alice, 1)
    key_with(alice, 2, state="retiring")
    key_with(alice, 3, state="quarantined")
    key_with(alice, 4, scheme="bip340")
    key_with(alice, 5, exported_at=timezone.now())
    key_with(bob, 6)
    new_key(alice)
    gone = key_with(alice)
    register(alice, gone, [1])
    erase(gone)
    assert addresses_of(alice.user) == ["0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf", address(2)]
    assert_unknown(alice, address(4))
    assert_unknown(alice, address(6))


def test_reshare_changes_neither_the_accounts_nor_their_order(alice: Api) -> None:
    old, _ = key_with(alice), key_with(alice, 2)
    register(alice, old, [7])
    expected = [address(SECRET), address(2), address(child(7))]
    assert addresses_of(alice.user) == expected
    new = key_with(alice, generation=2, predecessor=old)
    erase(old)
    assert addresses_of(alice.user) == expected
    assert signer_of(alice.user, expected[2]) == Signer(new, [7], expected[2])


def test_signer_of_a_key_that_was_never_listed_is_found_and_then_takes_two_queries(
    alice: Api, django_assert_max_num_queries: Any
) -> None:
    key = key_with(alice)
    assert signer_of(alice.user, address(SECRET)) == Signer(key, [], address(SECRET))
    with django_assert_max_num_queries(2):
        assert signer_of(alice.user, address(SECRET)).share.identity == key.identity


def test_keys_beyond_the_bounds_are_not_listed_but_sign(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, bound in {"MAX_LISTED": 2, "MAX_ADDED": 4, "BATCH": 3, "NEWEST": 1}.items():
        monkeypatch.setattr(accounts, name, bound)
    keys = [key_with(alice, secret) for secret in range(1, 9)]
    assert addresses_of(alice.user) == [address(1), address(2)]
    assert signer_of(alice.user, address(8)).share == keys[7]
    assert_unknown(alice, address(9), "searched so far")
    assert signer_of(alice.user, address(3)).share == keys[2]
    assert_unknown(alice, address(9))
    assert Account.objects.count() == 8


@pytest.mark.django_db(transaction=True)
def test_concurrent_first_calls_add_each_row_once(alice: Api) -> None:
    keys = [key_with(alice, secret) for secret in range(1, 7)]

    def first_call(secret: int) -> KeyShare:
        try:
            return signer_of(alice.user, address(secret)).share
        finally:
            connection.close()

    with ThreadPoolExecutor(6) as threads:
        assert list(threads.map(first_call, range(1, 7))) == keys
    assert Account.objects.count() == 6


def test_path_is_an_account_only_once_it_is_registered(alice: Api, bob: Api) -> None:
    key, wanted = key_with(alice), address(child(7))
    public = bytes(key.public_key or b"")
    key_with(bob)
    assert_unknown(alice, wanted)
    assert (path_of(alice.user, public, wanted), path_of(alice.user, public, address(SECRET))) == (None, [])
    for spelling in ([7], "m/7"):
        assert register(alice, key, spelling).json() == {"address": wanted, "derivation_path": [7]}
    assert signer_of(alice.user, wanted) == Signer(key, [7], wanted)
    assert (path_of(alice.user, public, wanted), path_of(bob.user, public, wanted)) == ([7], None)
    assert path_of(alice.user, secp256k1.public_key(2), wanted) is None
    assert_unknown(bob, wanted)


def test_accounts_of_a_key_are_listed_in_pages(alice: Api) -> None:
    key = key_with(alice)
    register(alice, key_with(alice, 2), [1])
    for path in ([5], [], [3], [5]):
        register(alice, key, path)
    first = alice.call(f"GET /keys/{bytes(key.public_key or b'').hex()}/accounts?limit=2").json()
    assert first["results"] == [
        {"address": address(SECRET), "derivation_path": []},
        {"address": address(child(5)), "derivation_path": [5]},
    ]
    last = alice.call(f"GET {first['next']}").json()
    assert last == {"results": [{"address": address(child(3)), "derivation_path": [3]}], "next": None}


def test_bad_requests_store_nothing(alice: Api, bob: Api, admin: Api) -> None:
    key = key_with(alice)
    for path in ("m/44'/60", [2**31], [-1], [0] * 17, None, 5):
        assert error_of(register(alice, key, path)) == BAD
    for api, other, error in (
        (bob, key, NO_KEY),
        (alice, key_with(alice, 2, scheme="bip340"), BAD),
        (alice, new_key(alice), (400, "key_operation_before_keygen")),
    ):
        assert error_of(register(api, other, [1])) == error_of(api.call(f"GET /keys/{other.id}/accounts")) == error
    assert error_of(register(admin, key, [1])) == BAD
    assert not Account.objects.exists()


def test_path_is_no_account_after_an_import_with_another_chain_code(alice: Api) -> None:
    old = key_with(alice)
    register(alice, old, [7])
    erase(old)
    new = key_with(alice, chain_code=bytes(32))
    assert_unknown(alice, address(child(7)))
    assert addresses_of(alice.user) == [address(SECRET)]
    assert [each["derivation_path"] for each in alice.call(f"GET /keys/{new.id}/accounts").json()["results"]] == [[]]


def test_address_of_an_imported_child_stays_with_its_first_key_until_that_is_erased(alice: Api) -> None:
    parent = key_with(alice)
    register(alice, parent, [7])
    imported, common = key_with(alice, child(7)), address(child(7))
    assert addresses_of(alice.user) == [address(SECRET), common]
    assert error_of(register(alice, imported, [])) == BAD
    assert signer_of(alice.user, common) == Signer(parent, [7], common)
    erase(parent)
    assert signer_of(alice.user, common) == Signer(imported, [], common)


def test_accounts_are_deleted_with_their_user(alice: Api) -> None:
    key = key_with(alice)
    register(alice, key, [7])
    key.delete()
    assert_unknown(alice, address(child(7)))
    user_delete(user_id=alice.user.id, actor="admin")
    assert not Account.objects.exists()
