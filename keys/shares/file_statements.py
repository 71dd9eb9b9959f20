"""The vertex that vouches for a declaration about an automatic backup. `keys.receipts.file_signers` has the format."""

from uuid import UUID

from django.conf import settings
from django.db.models import Q

from audit import peer_names
from audit.declarations import Declaration
from audit.models import Holding
from keys import vertex_identity
from keys.cards.signed import digits_of
from keys.models import KeyShare
from keys.models import Receipt as ReceiptRow
from keys.receipts import vertex_signatures
from keys.receipts.file_signers import file_signer, with_file_signature
from keys.receipts.signed import parse_unverified
from keys.receipts.signers import signer_of


def countersigned(declared: Declaration) -> Declaration:
    """Return a declaration about an automatic backup with this vertex's signature. Only workers can call this."""
    return with_file_signature(declared, vertex_signatures.own_key() or vertex_identity.private_key())


def vouching_holder(key_id: UUID, declared: Declaration) -> str | None:
    """Return the name of the party's vertex if it has signed the declaration, or else None.

    The name is empty for a vertex that is no peer. It must have signed the party's first receipt about this `Key`.
    """
    if (signer := file_signer(declared)) is None:
        return None
    party = declared.party.hex()
    if party not in (holders := peer_names.holders_of([party])):
        has_ended = any(card.digits == signer for card in peer_names.former_cards())
        return "" if not has_ended and signer == _first_signer(key_id, declared.party) else None
    if (peer := holders[party]) is None:
        return settings.VERTEX_NAME if signer == digits_of(vertex_identity.public_pem() or "") else None
    return peer if peer_names.peers_by_digits().get(signer) == peer else None


def _first_signer(key_id: UUID, party: bytes) -> str | None:
    own, listed = KeyShare.objects.filter(identity=key_id), Holding.objects.filter(key_id=key_id)
    of_key = Q(gid__in=own.values("gid")) | Q(gid__in=listed.values("origin"))
    signed = ReceiptRow.objects.filter(of_key, party=party).order_by("id").values_list("encoded", flat=True)
    return next(filter(None, (signer_of(parse_unverified(bytes(encoded))) for encoded in signed)), None)
