"""`uncached_keys` reports a key as missing only if the authoritative store lacks it."""

import pytest

from keystore import KeyGone, KeystoreUnavailable
from tests.keystore.providers import SECRET, Vault
from tests.keystore.vault_proxy import NOTHING


def test_uncached_keys_open_live_keys_and_miss_destroyed_ones(store):
    live, destroyed = store.keys.make(), store.keys.make()
    sealed = {ref: store.keys.wrap(ref, SECRET, b"") for ref in (live, destroyed)}
    store.keys.destroy(destroyed)
    keys = store.uncached_keys()
    assert (keys.list(), keys.exists(live), keys.exists(destroyed)) == ([live], True, False)
    assert keys.unwrap(live, sealed[live], b"") == SECRET
    with pytest.raises(KeyGone):
        keys.unwrap(destroyed, sealed[destroyed], b"")


@pytest.mark.check
@pytest.mark.parametrize("is_list_stale", [False, True])
def test_standby_that_lacks_a_key_never_makes_it_count_as_missing(vault, is_list_stale):
    store = Vault(vault).open()
    earlier = vault.listed("vertex-transit/keys")
    ref = store.keys.make()
    sealed = store.keys.wrap(ref, SECRET, b"")

    def lagging(request):
        if is_list_stale and request == "GET vertex-transit/keys":
            return 200, {"data": {"keys": earlier}}
        return NOTHING if request.endswith(ref) else None

    vault.fault = lagging
    assert not store.keys.exists(ref)
    with pytest.raises(KeystoreUnavailable):
        store.uncached_keys().unwrap(ref, sealed, b"")
    if is_list_stale:
        with pytest.raises(KeystoreUnavailable, match="outdated"):
            store.uncached_keys().exists(ref)
    else:
        assert store.uncached_keys().exists(ref)
    assert len(vault.listed("vertex-transit/keys")) == len(earlier) + 1, "no probe key is left"
