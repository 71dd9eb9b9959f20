"""Tests of what a vertex stores, refuses and reports about the forms of the multiplication."""

from contextlib import suppress
from io import StringIO
from unittest.mock import patch

import pytest
from django.core.management import CommandError, call_command

from audit.models import Event
from keys.models import KeyShare, PairState, PartyName, PartyOffer, ProtocolSession
from keys.sessions import runner
from keys.sessions.faults import OLD_FORM, OldFormRefused, PartyFault
from keys.sessions.rooms import Room
from keys.signing import handler as sign_handler
from keys.signing.outcomes import outcome_of
from mpc.forms import CORRECTED, OLD
from mpc.identity import encode_keygen_id
from mpc.sign import Offered, sign
from node import doctor
from peers.models import Activity, PeerParty
from peers.signing.cosigner_handler import _is_abandoned
from peers.signing.initiator_handler import _suspects
from tests.mpc import cheats
from tests.peers.made import new_peer
from tests.reshare.attempts import public
from tests.reshare.requests import departing_request, existing_request, joining_request
from vertex.errors import ApiError

pytestmark = pytest.mark.long


def claiming_to_be_old(party):
    return patch.object(
        sign_handler, "sign", lambda me, *more: sign(me, *more, OLD if me.public == party.identity else CORRECTED)
    )


def banned():
    return {(row.share_id, bytes(row.peer)) for row in PairState.objects.exclude(banned_at=None)}


def actions_of(party):
    return set(
        Event.objects.filter(subject=str(party.key_id), action__startswith="sign.").values_list("action", flat=True)
    )


def test_setting_refuses_an_old_signer_without_a_ban_until_it_upgrades(vertex, settings):
    old, new = parties = vertex.keygen("ab", 2)
    settings.VERTEX_CORRECTED_ONLY = True
    with claiming_to_be_old(old):
        at_old, at_new = (each.result["err_msg"] for each in vertex.sign(parties))
        assert f"VERTEX_CORRECTED_ONLY disables here: {old.keygen_id}" in at_new
        assert "old_multiplication_upgrade_all_signers" in at_old
        assert ProtocolSession.objects.get(share=new.key_id, kind="sign").sid is None
        assert (banned(), PartyOffer.objects.get(party=old.identity).corrected) == (set(), False)
        settings.VERTEX_CORRECTED_ONLY = False
        assert {each.state for each in vertex.sign(parties)} == {"done"}
    settings.VERTEX_CORRECTED_ONLY = True
    assert {each.state for each in vertex.sign(parties)} == {"done"}
    assert PartyOffer.objects.get(party=old.identity).corrected


def test_room_with_a_further_old_party_is_refused_before_its_session(vertex, settings):
    a, b = vertex.keygen("ab", 2)
    new, old = vertex.party("new"), vertex.party("old")
    PartyOffer.objects.create(party=b.identity, corrected=False)
    PeerParty.objects.create(party=old.identity, peer=new_peer("beta"))
    Activity.objects.update(corrected=False)
    settings.VERTEX_CORRECTED_ONLY, sessions = True, ProtocolSession.objects.count()

    def reshare(request, party, *others):
        call = vertex.operation(party)
        quorum = {"keygen_ids": [each.keygen_id for each in others], "new_threshold": 2}
        room = Room(vertex.room(3), None, call.deadline)
        return request(user=party.user, operation=call, key_id=party.key_id, scheme="ecdsa", room=room, **quorum)

    for named, ask in (
        (old, lambda: vertex.ask_keygen(new, [new, old], 2, vertex.room(2))),
        (old, lambda: vertex.import_key([new, old], 2, bytes(range(32)), bytes(32))),
        (old, lambda: reshare(existing_request, a, b, old)),
        (b, lambda: reshare(joining_request, new, a, b)),
    ):
        with pytest.raises(ApiError, match=rf"this vertex: {named.keygen_id}\. .* VERTEX_CORRECTED_ONLY=0"):
            ask()
    assert ProtocolSession.objects.count() == sessions
    reshare(existing_request, a, b, new)
    reshare(departing_request, b, a, old)
    assert ProtocolSession.objects.count() == sessions + 2


def test_theta_of_another_extension_stores_a_ban_and_no_release(vertex):
    liar, victim = parties = vertex.keygen("ab", 2)
    with cheats.theta_of_another_extension(liar.identity):
        assert f"to blame: {liar.keygen_id}" in vertex.sign(parties)[1].result["err_msg"]
    assert banned() == {(victim.key_id, liar.identity)}
    assert "sign.released" not in actions_of(victim)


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


def test_minus_s_is_stored_as_released_because_the_cheater_has_the_signature(vertex):
    liar, victim = parties = vertex.keygen("ab", 2)
    with cheats.negated_signature(liar.identity):
        assert vertex.sign(parties)[1].result["err_type"] == "may_be_signed"
    assert (banned(), actions_of(victim) & {"sign.released", "sign.done"}) == (set(), {"sign.released"})


@pytest.fixture
def share(share):
    """Return a share whose other parties, d and e, are at other vertices."""
    KeyShare.objects.update(parties=[public(name).hex() for name in "ade"])
    return share


GAMMA = encode_keygen_id(public("e"))
READY = "set VERTEX_CORRECTED_ONLY=1"


@pytest.mark.parametrize(
    ("offers", "letter", "is_on", "printed"),
    [
        ({}, None, False, f"may still need the old one: beta, {GAMMA} (Gamma)."),
        ({"d": CORRECTED, "e": OLD}, None, False, f"needed the old one: {GAMMA} (Gamma).\n"),
        ({"d": CORRECTED, "e": CORRECTED}, None, False, READY),
        ({"e": CORRECTED}, True, False, READY),
        ({"d": OLD, "e": CORRECTED}, True, False, "to the old form: beta\n"),
        ({}, False, True, "WRONG. this vertex refuses to sign with parties that need the old form: beta\n"),
        (
            {"e": CORRECTED},
            True,
            True,
            "ok\n    This vertex signs only with ECDSA's corrected",
        ),
        ({"e": CORRECTED}, None, True, "may still need the old one: beta."),
    ],
    ids=[
        "unknown",
        "old party",
        "all signed",
        "peer upgraded",
        "peer claims to be old",
        "on too early",
        "on",
        "on unchecked",
    ],
)
def test_doctor_names_the_parties_that_need_the_old_form(share, settings, offers, letter, is_on, printed):
    PeerParty.objects.create(party=public("d"), peer=new_peer("beta"))
    PartyName.objects.create(party=public("e"), name="Gamma")
    Activity.objects.update(corrected=letter)
    sign_handler.check_offers(Offered({public(name): form for name, form in offers.items()}))
    settings.VERTEX_CORRECTED_ONLY = is_on
    report = doctors_report(settings)
    assert (printed in report, READY in report) == (True, printed == READY), report


def test_doctor_does_not_advise_to_allow_a_downgrade(share, settings):
    for form in (CORRECTED, OLD):
        sign_handler.check_offers(Offered({public("e"): form}))
    settings.VERTEX_CORRECTED_ONLY = True
    report = doctors_report(settings)
    assert (f"to the old form: {GAMMA}" in report, "need" in report) == (True, False), report


def test_doctor_ignores_keys_without_a_multiplication(share, settings):
    assert READY not in doctors_report(settings)
    KeyShare.objects.update(scheme="bip340")
    assert READY in doctors_report(settings)


def doctors_report(settings):
    out, settings.VERTEX_MASTER_KEY = StringIO(), ""
    with patch.object(doctor, "CHECKS", {"multiplication": doctor.CHECKS["multiplication"]}), suppress(CommandError):
        call_command("doctor", stdout=out)
    return out.getvalue()


@pytest.mark.parametrize(("signers", "is_abandoned"), [("ab", True), ("abc", False)])
def test_third_signers_refusal_of_the_old_form_raises_no_alarm_about_the_initiator(signers, is_abandoned):
    session = ProtocolSession(state="running", params={"signers": signers})
    assert _is_abandoned(session, PartyFault("", OLD_FORM)) == is_abandoned


def test_refusal_of_the_old_form_does_not_count_as_a_failure():
    assert outcome_of(OldFormRefused([bytes(32)])) == "refused"


@pytest.mark.django_db
def test_initiator_suspects_the_old_signer_instead_of_the_one_that_refuses_it():
    session = ProtocolSession(params={"peers": {name: public(name).hex() for name in "bc"}})
    refusal = PartyFault("", OLD_FORM, [public("b")])
    assert _suspects(session, None, refusal, shared=False)[0] == ["b"]
    sign_handler.check_offers(Offered({public("b"): CORRECTED, public("c"): OLD}))
    assert _suspects(session, None, refusal, shared=False)[0] == ["c"]
