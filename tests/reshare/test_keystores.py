"""Tests of a whole reshare with each kind of keystore. A party signs DELETED only after a verified erase."""

from typing import Any

import pytest

from keys.receipts import receipts
from keystore import KeystoreUnavailable, keystore
from tests.keystore.providers import Provider, Vault
from tests.keystore.vault_proxy import Fault, VaultProxy
from tests.life import Vertex
from tests.reshare.attempts import Attempt, check_invariants, old_quorum, old_share, old_states, public

METHODS = {"files": "data key overwritten and unlinked", "pkcs11": "C_DestroyObject", "vault": "Transit key deleted"}


def use(provider: Provider, settings: Any) -> None:
    for name, value in provider.settings().items():
        setattr(settings, name, value)
    old_quorum()


def test_deletion_receipt_names_the_keystore_and_the_method(vertex: Vertex, provider: Provider, settings: Any) -> None:
    use(provider, settings)
    attempt = Attempt("abd").run_until_stored()
    share = old_share("a")
    attempt.confirm_and_settle("ab")
    assert old_states() == ["erased"] * 3
    [deleted] = [r for _, r in receipts.find(attempt.rid) if r.kind == "DELETED" and r.party == public("a")]
    assert (deleted.body["keystore"], deleted.body["method"]) == (provider.name, METHODS[provider.name])
    assert all(deleted.body["checks"].values())
    assert share.data_key not in keystore().keys.list()
    check_invariants(attempt)


@pytest.mark.parametrize("fault", [Fault.LOST, Fault.UNANSWERED])
def test_deletion_is_not_attested_if_the_keystore_does_not_answer(
    vertex: Vertex, vault: VaultProxy, settings: Any, fault: str
) -> None:
    use(Vault(vault), settings)
    attempt = Attempt("abd").run_until_stored()
    attempt.confirm("ab")
    vault.fault = lambda request: fault if request.startswith("DELETE vertex-transit") else None
    with pytest.raises(KeystoreUnavailable):
        attempt.settle()
    assert "erased" not in old_states()
    assert not any("DELETED" in attempt.receipt_kinds(name) for name in "abc")
    vault.fault = lambda request: None
    attempt.settle()
    assert old_states() == ["erased"] * 3
    assert all(attempt.receipt_kinds(name).count("DELETED") == 1 for name in "abc")
    check_invariants(attempt)
