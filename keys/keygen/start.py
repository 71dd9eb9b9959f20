"""The request for a key generation or an import, in `web`. Workers run `handler`."""

from django.conf import settings

from keys.keygen.handler import KeygenParams
from keys.models import KeyShare
from keys.requests import KeygenRequest
from keys.sessions.conflicts import check_share_is_free
from keys.sessions.start import Participant, SessionSpec, join_room, session_transaction
from keys.shares import bans
from keys.shares.permissions import require
from mpc.identity import decode_keygen_id
from vertex.errors import ApiError


def party_list(texts: list[str], *, own: bytes | None) -> list[bytes]:
    """Return the identities in a list of keygen ids, sorted. This party's own identity is added if it is missing."""
    try:
        parties = [decode_keygen_id(text) for text in texts]
    except ValueError as error:
        raise ApiError("bad_request_params", f"keygen ids: {error}") from error
    if len(set(parties)) != len(parties):
        raise ApiError("bad_request_params", "a keygen id is listed twice")
    return sorted({*parties} if own is None else {*parties, own})


def start_keygen(party: Participant, request: KeygenRequest, import_params: KeygenParams | None = None) -> None:
    """Store the session that makes a key's first shares, and join its room. Raise ApiError if the request is invalid.

    With `import_params`, the session imports the key instead of generating it.
    """
    share, threshold, num_parties = party.share, request.threshold, request.num_parties
    require(share, "keygen")
    parties = party_list(request.keygen_ids, own=bytes(share.identity.public))
    if not 2 <= threshold <= num_parties <= settings.VERTEX_MAX_PARTIES:
        limit = settings.VERTEX_MAX_PARTIES
        raise ApiError("bad_n_and_t_params", f"the values must satisfy 2 <= threshold <= num_parties <= {limit}")
    if len(parties) != num_parties:
        raise ApiError(
            "bad_request_params",
            f"this party and keygen_ids add up to {len(parties)} parties, but num_parties is {num_parties}",
        )
    bans.refuse_banned(share, parties)

    spec = SessionSpec(
        kind="keygen" if import_params is None else "import",
        params=(import_params or {}) | KeygenParams(threshold=threshold, parties=[each.hex() for each in parties]),
        min_size=num_parties,
        max_size=num_parties,
        events=[{"threshold": threshold, "parties": num_parties}],
    )
    with session_transaction(party, spec) as session:
        locked = KeyShare.objects.select_for_update().get(id=share.id)
        require(locked, "keygen")
        check_share_is_free(locked, besides=session, err_type="already_performed_keygen")
    join_room(party, spec, session)
