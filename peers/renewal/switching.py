"""A worker's part before the moves: it makes the new card, and switches to it once operators have approved."""

from typing import Any

import structlog
from django.conf import settings
from django.db import transaction

from keys import identity_switch, vertex_identity
from keys.cards.signed import digits_of
from keys.models import KeyShare, Renewal
from keys.shares.thefts import record_own_theft
from keys.vertex_identity import SealedKey
from keystore import KeyGone, Tampered, keystore
from peers.letters.letterboxes import request_letterboxes, store_letterboxes
from peers.models import Activity, FormerCard, OwnCard, Plan
from peers.own_keys import OwnKeys, ensure_card
from peers.parties.statements import on_callers_changed
from peers.plans import waking
from peers.plans.members import fingerprint
from peers.signing.requests import after_commit

log = structlog.get_logger()


def prepare_and_switch() -> None:
    """Give the prepared renewal its key and card, and switch to them if that is approved."""
    identity_switch.complete_switch()
    with transaction.atomic():
        renewal = Renewal.objects.select_for_update().filter(switched_at=None).first()
        if renewal is None:
            return
        if (key := _readable_key(renewal)) is None:
            _make_key(renewal)
        elif renewal.approved_at is not None:
            identity_switch.record_switch(renewal, key)
    identity_switch.complete_switch()


def _readable_key(renewal: Renewal) -> SealedKey | None:
    """Return the prepared key if the keystore can decrypt it. A restored database may name one that was replaced."""
    if renewal.public_pem is None or renewal.sealed_secret is None or renewal.data_key is None:
        return None
    key = SealedKey(renewal.public_pem, bytes(renewal.sealed_secret), renewal.data_key)
    try:
        vertex_identity.open_key(key)
    except (KeyGone, Tampered):
        log.exception("prepared_key_unreadable")
        return None
    return key


def _make_key(renewal: Renewal) -> None:
    """Store a new key. An approval was about another card, so it ends."""
    if renewal.data_key is not None:
        keystore().keys.destroy(renewal.data_key)
    key = vertex_identity.new_key()
    card = OwnKeys.of(vertex_identity.open_key(key)).card(settings.VERTEX_NAME)
    Renewal.objects.filter(id=renewal.id).update(**key._asdict(), card=card, approved_at=None)


def on_identity_renewed(*, switch: identity_switch.Switch, previous_pem: str, **_: Any) -> None:
    """Use the new card for all peers, and keep the old one for auditors. This runs in the switch's transaction."""
    digits = {"digits": digits_of(previous_pem), "replaced_by": digits_of(switch.key.public_pem)}
    for old in OwnCard.objects.select_for_update():
        FormerCard.objects.create(name=settings.VERTEX_NAME, card=old.text, ended_at=switch.at, **digits)
    Plan.objects.filter(former_own=None).update(former_own=fingerprint(previous_pem))
    ensure_card()
    store_letterboxes()
    living = KeyShare.objects.filter(state__in=KeyShare.LIVING).select_related("identity").defer("sealed_share")
    for share in living.order_by("identity", "gid") if switch.was_stolen else ():
        record_own_theft(share, actor=switch.actor)
    Activity.objects.update(last_contact=None, ask_at=None)  # from now on, a contact shows that the card is accepted
    on_callers_changed(shares=KeyShare.objects.all())  # peers delete the statements of a replaced card
    after_commit(request_letterboxes)
    after_commit(waking.wake_all)
