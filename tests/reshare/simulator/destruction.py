"""The oracle for each destruction by the product: if some generation had enough intact shares, one still does.

The excuses are the risks that THREAT_MODEL.md accepts.
"""

from contextlib import contextmanager
from pathlib import Path

from django.conf import settings

from reshare.models import ShareReport
from tests.reshare.simulator.truth import FRESH

LOST_AFTER_PROOF = "a new share was lost after a fresh proof"
PROLONGED = "a clock was set back before the proof was seen expired"
WAIVED = "operators waived a silent holder whose share was lost"
LOST_AFTER_ABORT = "an old share was lost unnoticed after its holder voted to abort"
OVERRIDDEN = "operators overrode the guards of an abort"


@contextmanager
def judging_destruction(truth, ref):
    """Judge the current vertex's destruction of a data key in the `with` block."""
    truth.find_shares()
    file = Path(settings.VERTEX_KEYSTORE) / "keys" / ref
    share = next((share for share in truth.shares.values() if share.key_file == file), None)
    existed, had_quorum = file.exists(), share is not None and bool(truth.quorums(share.public_key))
    yield
    if existed:
        truth.originals.pop(file, None)
    if share is None:
        return
    share.is_destroyed |= existed
    share.was_absent |= not share.is_destroyed
    if had_quorum and not truth.quorums(share.public_key):
        _judge_loss(truth, share)


def _judge_loss(truth, share):
    accepted = [each for each in truth.attempts.values() if each.gid == share.gid and share.party in each.accepts]
    if accepted:
        excuse = next(filter(None, (attempt.accepts[share.party] for attempt in accepted)), None)
        signature = "an erasure destroyed the last quorum"
    else:
        excuse = _excuse_for_discard(truth, truth.attempts[share.rid]) if share.rid in truth.attempts else None
        signature = "a discard destroyed the last quorum"
    if excuse is None:
        truth.violate(signature, f"key {truth.keys.index(share.public_key) + 1}")
    else:
        truth.excuses[excuse] += 1


def judge_accept(truth, attempt, party):
    """Check the evidence for the accept that a party has just journaled. Return its excuse if the key gets lost."""
    new, passing = truth.new_shares(attempt.rid), set()
    for excuse, passes in (
        (LOST_AFTER_PROOF, lambda share: _has_fresh_proof(truth, share, party)),
        (WAIVED, lambda share: truth.is_waived(settings.VERTEX_NAME, share)),
        (PROLONGED, lambda share: _has_prolonged_proof(truth, share, attempt, party)),
    ):
        passing |= {share.party for share in new if passes(share)}
        if new and len(passing) >= new[0].threshold:
            return excuse
    if len(attempt.accepts) >= attempt.needed:  # a complete attempt needs no proofs, so its first accepts answer for it
        return next(filter(None, attempt.accepts.values()), None)
    truth.violate("a party accepted without enough proofs", f"only {len(passing)} new holders pass")
    return None


def _has_fresh_proof(truth, share, party):
    """Return whether a share was intact and proved a moment ago. A party must read its own share back."""
    if share.party == party:
        return truth.is_intact(share)
    return truth.time < min(_last_proof(truth, share), share.lost_at or truth.time) + FRESH


def _last_proof(truth, share):
    """Return the latest time of a proof. The parties of one vertex learn of each other's shares without a message."""
    return (share.lost_at or truth.time) if share.vertex == settings.VERTEX_NAME else share.proved_at


def may_show_proof(truth, share, attempt, party):
    """Return whether a party may still call another holder's share proved."""
    return truth.time < _last_proof(truth, share) + FRESH or _has_prolonged_proof(truth, share, attempt, party)


def _has_prolonged_proof(truth, share, attempt, party):
    """Return whether the party's clock was set back before the party had asked again for an expired proof."""
    asked = (time for time in truth.challenged[party, attempt.digest] if time > share.proved_at + FRESH)
    seen_expired = min(asked, default=truth.time)
    return share.party != party and any(time < seen_expired for time in truth.set_back[settings.VERTEX_NAME])


def _excuse_for_discard(truth, attempt):
    for other in truth.attempts.values():
        if other is not attempt and other.gid == attempt.gid and len(other.accepts) >= other.needed:
            return next(filter(None, other.accepts.values()), None)
    if attempt.is_overridden:
        return OVERRIDDEN
    old = truth.generation(attempt.gid)
    known = set(ShareReport.objects.filter(gid=attempt.gid, state="missing").values_list("party", flat=True))
    vouched = attempt.intact_at_abort - set(map(bytes, known))
    believed = [share for share in old if truth.is_intact(share) or share.party in vouched]
    return LOST_AFTER_ABORT if len(believed) >= old[0].threshold else None
