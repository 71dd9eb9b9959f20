"""Expected results if an attacker changes one field of a message in a reshare.

See cryptography.md, sections 2, 9 and 10. `JOINERS` has the rows that differ if the attacker is the party that joins.
"""

import dataclasses

from tests.mpc.attacks.attacker import JOINER, VICTIM
from tests.mpc.attacks.table_keygen import HELLO, OWN_PADS
from tests.mpc.attacks.verdicts import AGREED, Row, Verdict

BLAMED, BANNED, ABORTED = Verdict.BLAMED, Verdict.BANNED, Verdict.ABORTED
NAMED, STALLED, DONE = Verdict.NAMED, Verdict.STALLED, Verdict.DONE

NOT_SIGNED = "it contradicts the signed description of the old quorum, so the hello is dropped"
NOT_PARSED = "the sender can't be admitted without it, so the hello is dropped"
OPEN_D = "the other parties state it"
OWN_DEADLINE = "a deadline only lets its own party vote to abort"
FREE_K = "the new attempt gets a number above the highest one stated, which is limited"
OPAQUE = "the protocol does not read it; the driver of the protocol verifies it"

# A hello is dropped if these fields differ from the signed description of the old quorum.
DESCRIBED = {
    f"0 broadcast fields.{name}": Row(STALLED, NOT_SIGNED, invalid=STALLED, same=same)
    for name, same in {
        "scheme": frozenset[str](),
        "gid": AGREED,
        "old_identities": AGREED,
        "old_t": frozenset[str](),
        "public_key": AGREED,
        "public_shares": AGREED,
        "chain_code_hash": AGREED,
    }.items()
}

ROWS = {
    **HELLO,
    # An old party's proof of its share covers these two.
    "0 broadcast nonce": Row(ABORTED),
    "0 broadcast ephemeral": Row(ABORTED, invalid=ABORTED),
    "0 broadcast role": Row(NAMED),
    "0 broadcast fields": Row(STALLED, NOT_PARSED, same=AGREED),
    "0 broadcast fields.room": Row(NAMED),
    "0 broadcast fields.size": Row(NAMED),
    "0 broadcast fields.new_identities": Row(NAMED, invalid=NAMED, same=AGREED),
    "0 broadcast fields.new_t": Row(NAMED),
    "0 broadcast fields.store_by": Row(DONE, OWN_DEADLINE),
    "0 broadcast fields.vote_by": Row(DONE, OWN_DEADLINE),
    "0 broadcast fields.deletions_required": Row(NAMED, OPEN_D, but={"missing": DONE}),
    **DESCRIBED,
    "0 broadcast extra": Row(STALLED, NOT_PARSED, but={"flipped": ABORTED, "an earlier one": ABORTED}),
    "0 broadcast extra.highest_k": Row(DONE, FREE_K, but={"too large": STALLED}),
    "0 broadcast extra.receipts": Row(DONE, OPAQUE),
    "0 broadcast extra.description": Row(STALLED, NOT_SIGNED, same={"an earlier one"}),
    "0 broadcast extra.proof": Row(ABORTED, NOT_PARSED, but={"cut": ABORTED, "empty": ABORTED, "longer": STALLED}),
    "1 broadcast commitment": Row(BLAMED, found_after={"lie": 1}),
    "1 broadcast kits": Row(BLAMED),
    "1 broadcast receipt": Row(DONE, OPAQUE, same=AGREED | {"cut", "empty"}),
    "2 broadcast echo": Row(ABORTED, same={"another's"}),
    "2 broadcast opening": Row(BLAMED),
    "2 broadcast opening.points": Row(BLAMED),
    "2 broadcast opening.proofs": Row(BLAMED),
    "2 broadcast opening.blind": Row(BLAMED),
    "2 private deal": Row(BLAMED, victim=JOINER),
    "2 private deal.share": Row(BLAMED, victim=JOINER),
    "2 private deal.chain_code": Row(BLAMED, victim=JOINER),
    "2 private rules": Row(DONE, OPAQUE, victim=JOINER, same=AGREED | {"cut", "empty"}),
    "2 private setup": Row(BLAMED, victim=JOINER, same={"surplus"}),
    "2 private setup.key": Row(BANNED, found_after={"lie": 3}, victim=JOINER, others_finish=True),
    "2 private setup.zero_commitment": Row(BLAMED, found_after={"lie": 1}, victim=JOINER),
    "3 private echo": Row(ABORTED, same={"another's"}, victim=JOINER),
    "3 private answer.answer": Row(DONE, OWN_PADS, victim=JOINER),
    "3 private answer.zero_half": Row(BLAMED, victim=JOINER),
    # The other parties may finish before the receiver checks this message. This does no harm, because no party uses its
    # new share before all parties have stored theirs.
    "4 private message": Row(BANNED, found_after={"lie": 1}, victim=JOINER, others_finish=True),
    "5 broadcast digest": Row(ABORTED, same={"another's"}),
    "5 broadcast proof": Row(BLAMED),
}

NO_WORD = "a joiner's statement about the old quorum is ignored"

JOINERS = {
    **{name: dataclasses.replace(row, victim=VICTIM) for name, row in ROWS.items() if row.victim == JOINER},
    **{name: HELLO[name] for name in ("0 broadcast nonce", "0 broadcast ephemeral")},
    "0 broadcast role": Row(STALLED, "a party that neither joins nor belongs to the old quorum is not admitted"),
    "0 broadcast fields": Row(STALLED, NOT_PARSED, but={"another's": DONE}, same={"an earlier one"}),
    "0 broadcast fields.scheme": Row(NAMED),
    "0 broadcast extra": Row(STALLED, NOT_PARSED, but={"another's": DONE}, same={"an earlier one"}),
    "0 broadcast extra.highest_k": Row(DONE, "the number that a joiner states is ignored", but={"too large": STALLED}),
    "0 broadcast extra.description": Row(DONE, NO_WORD, same={"cut", "empty", "an earlier one"}),
    "0 broadcast extra.proof": Row(DONE, "a joiner's proof is ignored", same={"cut", "empty", "an earlier one"}),
    "1 broadcast commitment": Row(BLAMED, same={"cut", "empty", "an earlier one"}),
}
