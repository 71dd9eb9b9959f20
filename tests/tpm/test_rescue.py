"""Tests that a vertex whose TPM was cleared takes no new share, but can still sign, deal and leave."""

import pytest

from keys.models import KeyShare, Operation
from keystore import KeystoreError, keystore
from node.root_key import RootKeyWatch
from reshare.models import Reshare
from reshare.possession.reports import check_own
from reshare.rule.types import HolderStatus
from tests.reshare.ledger.test_copies import IMPORTED
from tests.reshare.possession.matrix import signs, stored_shares
from tests.tpm.swtpm import rotate
from vertex import liveness

pytestmark = pytest.mark.long


@pytest.fixture
def public_key(sites, tpm, settings):
    """A 2-of-3 key at a, b and c. The TPM of a was cleared, and a has noticed that."""
    settings.VERTEX_TPM = tpm.address  # the other keystores have no root key, so they never call it
    sites.become("a")
    rotate(keystore())
    sites.generate("abc")
    tpm.tool("clear")
    share = sites.at("a").share
    with pytest.raises(KeystoreError):
        RootKeyWatch().step()
    yield bytes(share.public_key)
    liveness.connection().delete("a:root-key-loss", "a:rotation-fault")


def signers_after_a_restart(sites, public_key):
    return [sorted(shares) for shares in stored_shares(sites).values() if signs(shares, public_key)]


def test_reshare_onto_the_vertex_fails_while_the_old_shares_exist(sites, public_key):
    rows = sites.deal("ab")
    for name, row in rows.items():
        assert (sites.at(name).state, Reshare.objects.get(id=row).state) == ("active", "aborted")
    assert signers_after_a_restart(sites, public_key) == [["b", "c"]]


@pytest.mark.parametrize("imported", [None, IMPORTED], ids=["generation", "import"])
def test_new_key_fails_with_a_clear_error(sites, public_key, imported):
    sites.generate("ab", imported=imported)
    for name in "ba":
        sites.become(name)
        assert not KeyShare.objects.filter(identity=sites.key_ids[name], state="active").exists()
    operation = Operation.objects.latest("created_at")
    assert operation.state == "failed"
    assert all(words in operation.result["err_msg"] for words in ("would not survive a restart", "TPM"))


def test_vertex_vouches_for_no_share_but_deals_and_leaves(sites, public_key):
    assert check_own(sites.at("a").share) == HolderStatus.LOST
    sites.down.add("c")  # so the reshare needs the share of a
    sites.reshare("bd", confirming="ab")
    assert sites.at("a").state == "erased"
    assert signers_after_a_restart(sites, public_key) == [["b", "d"]]


def test_vertex_still_signs(vertex, tpm, settings):
    settings.VERTEX_TPM = tpm.address
    rotate(keystore())
    parties = vertex.keygen("ab", 2)
    tpm.tool("clear")
    assert {check_own(party.share) for party in parties} == {HolderStatus.LOST}
    assert [call.state for call in vertex.sign(parties)] == ["done"] * 2
