"""Tests that the initiator replaces a peer that offers only the old multiplication, and says who must upgrade."""

import pytest

from keys.models import Operation, ProtocolSession
from keys.sessions.faults import OLD_MULTIPLICATION
from keys.sessions.protocol_errors import api_error
from keys.sessions.rooms import refused_error
from keys.sessions.services import session_fail
from mpc.errors import UnsupportedSigners
from peers.signing import replies
from tests.peers.plans.scene import scene

__all__ = ["scene"]


def ask(scene, alice, quorum, threshold):
    key = scene.key(quorum, threshold, user=alice.user)
    body = {"key_id": str(key.share.id), "msg": "00ff", "hash_algo": "sha256"}
    assert alice.call("POST /ecdsa/sign", body, prefer="respond-async").status_code == 202
    return {name: party.public for name, party in key.parties.items()}


def signers():
    return sorted(ProtocolSession.objects.get(finished_at=None).params["peers"])


def fail(error):
    session_fail(session_id=ProtocolSession.objects.get(finished_at=None).id, error=error, actor="system", tell=False)
    replies.sweep()


@pytest.mark.parametrize("old", "bc")
@pytest.mark.parametrize("refused_by", ["this vertex", "the third signer"])
def test_old_signer_is_replaced_whoever_refuses_it_first(scene, alice, old, refused_by):
    parties = ask(scene, alice, "abcd", 3)
    assert signers() == ["b", "c"]
    [third] = {"b", "c"} - {old}
    if refused_by == "this vertex":
        fail(api_error(UnsupportedSigners([parties[old]])))
    else:
        fail(refused_error(OLD_MULTIPLICATION, parties[third].hex()))
    assert signers() == [third, "d"]


def test_caller_learns_which_peer_must_upgrade_if_no_quorum_is_left(scene, alice):
    parties = ask(scene, alice, "ab", 2)
    fail(api_error(UnsupportedSigners([parties["b"]])))
    result = Operation.objects.get().result
    assert result["peers"] == [{"name": "b", "outcome": "failed", "err_type": OLD_MULTIPLICATION}]
    assert "must upgrade" in result["err_msg"]
