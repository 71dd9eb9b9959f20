"""Tests of what a vertex stores and reports if a signer lacks or breaks the corrections of DKLs23."""

from unittest.mock import patch

import pytest

from audit.models import Event
from keys.models import PairState, ProtocolSession
from keys.sessions import runner
from tests.mpc import cheats


def banned():
    return {(row.share_id, bytes(row.peer)) for row in PairState.objects.exclude(banned_at=None)}


def actions_of(party):
    return set(
        Event.objects.filter(subject=str(party.key_id), action__startswith="sign.").values_list("action", flat=True)
    )


@pytest.mark.check
def test_old_signer_is_refused_without_a_ban_until_it_upgrades(vertex):
    old, new = parties = vertex.keygen("ab", 2)
    with cheats.offering("party", old.identity):
        at_old, at_new = (each.result["err_msg"] for each in vertex.sign(parties))
    assert f"must upgrade: {old.keygen_id}" in at_new
    assert "old_multiplication_upgrade_all_signers" in at_old
    assert (ProtocolSession.objects.get(share=new.key_id, kind="sign").sid, banned()) == (None, set())
    assert {each.state for each in vertex.sign(parties)} == {"done"}


@pytest.mark.long
def test_theta_of_another_extension_stores_a_ban_and_no_release(vertex):
    liar, victim = parties = vertex.keygen("ab", 2)
    with cheats.theta_of_another_extension(liar.identity):
        assert f"to blame: {liar.keygen_id}" in vertex.sign(parties)[1].result["err_msg"]
    assert banned() == {(victim.key_id, liar.identity)}
    assert "sign.released" not in actions_of(victim)


@pytest.mark.long
def test_different_nonces_store_neither_a_ban_nor_a_release(vertex):
    liar, victim, other = parties = vertex.keygen("abc", 2)
    keep = runner.Runner._keep_unread
    with (
        cheats.two_nonces(liar.identity, victim.identity) as deliver,
        patch.object(runner.Runner, "_keep_unread", lambda self, frame: keep(self, *deliver(frame, self._party))),
    ):
        errors = [each.result["err_msg"] for each in vertex.sign(parties)]
    assert any("no party could be blamed: the parties received different broadcasts" in each for each in errors)
    assert banned() == set()
    assert "sign.released" not in actions_of(victim) | actions_of(other)


@pytest.mark.long
def test_minus_s_is_stored_as_released_because_the_cheater_has_the_signature(vertex):
    liar, victim = parties = vertex.keygen("ab", 2)
    with cheats.negated_signature(liar.identity):
        assert vertex.sign(parties)[1].result["err_type"] == "may_be_signed"
    assert (banned(), actions_of(victim) & {"sign.released", "sign.done"}) == (set(), {"sign.released"})
