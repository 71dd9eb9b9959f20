"""Histories in which the thief must get nothing. Each fails if the guard that stops it is removed."""

import pytest

from tests.reshare.simulator.runner import Ending

# The thief has read a backup of b. In a 2-of-3 key it is also the holder a, so one more share gives it the key.
OUTSIDER = "create_keys holders=ab\nrefresh\nsteal at=b"
INSIDER = "create_keys holders=abc\nrefresh\nsteal at=b holder=a"

# Each guard is a function, and what replaces it when it is removed.
APPROVAL = "keys.policies.check.needs_operators", lambda call: False
NO_LONE_SIGNER = "reshare.protocol.recipients.newly_signing_alone", lambda old, new: []
PROOF_IN_HELLO = "mpc.reshare.unproved_parties", lambda *arguments: ()
FRESH_PROOF = "mpc.quorums._proof_context", lambda gid, *occasion: gid
VERTEX_SIGNATURE = "reshare.engine.executor.vouched_move", lambda move, snapshot: move

NEW_SHARE = "the thief has another party's new share"
DEALERS_SHARE = "the thief can interpolate a dealer's share"

# Each history has its guard, and the violation without it.
CASES = {
    "api_keys_deal_nothing_to_strangers": (APPROVAL, DEALERS_SHARE, f"{OUTSIDER}\nintrude to=xx"),
    "an_approval_covers_no_lower_threshold": (
        APPROVAL,
        "a vertex dealt to a quorum that its operators never asked for",
        f"""{OUTSIDER}
        reshare to=abd threshold=3 late=bd
        wait seconds=130
        intrude again=1 threshold=2
        """,
    ),
    "operators_cannot_give_one_vertex_a_quorum": (NO_LONE_SIGNER, DEALERS_SHARE, f"{INSIDER}\nreshare to=aac"),
    "a_claim_of_a_lost_share_obtains_none": (PROOF_IN_HELLO, NEW_SHARE, f"{INSIDER}\nintrude claim=lost"),
    "a_claim_to_deal_obtains_no_sub_share": (PROOF_IN_HELLO, DEALERS_SHARE, f"{INSIDER}\nintrude claim=outdated"),
    "a_proof_from_another_hello_does_not_count": (
        FRESH_PROOF,
        "a sub-share was dealt to the thief",
        f"""{OUTSIDER}
        reshare to=ab
        reject at=ab
        intrude claim=copied
        """,
    ),
    "a_supersede_gives_no_seat_to_a_false_claim_of_a_lost_share": (
        PROOF_IN_HELLO,
        NEW_SHARE,
        f"""{INSIDER}
        reshare to=bc
        supersede to=bc late=b
        take_seat claim=lost
        """,
    ),
    "a_supersede_gives_no_seat_for_a_share_that_is_really_lost": (
        PROOF_IN_HELLO,
        NEW_SHARE,
        f"""{INSIDER}
        reshare to=bc
        lose at=b share=old
        look at=b
        supersede to=bc late=b
        take_seat claim=lost
        """,
    ),
    "forged_receipts_erase_nothing": (
        VERTEX_SIGNATURE,
        "a party accepted although too few holders have confirmed",
        f"""{OUTSIDER}
        reshare to=ad
        forge kind=CONFIRMED to=ad
        forge kind=DELETED to=ad countersigned=1
        expect old=ab
        """,
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_the_thief_gets_nothing(simulator, name):
    *_, history = CASES[name]
    outcome = simulator.play_script(history, Ending.NONE)
    assert (outcome.violations, outcome.excuses) == ({}, [])
    assert simulator.world.truth.thief is not None


@pytest.mark.long
@pytest.mark.parametrize("name", CASES)
def test_the_thief_succeeds_without_the_guard(private_simulator, monkeypatch, name):
    guard, violation, history = CASES[name]
    monkeypatch.setattr(*guard)
    assert violation in private_simulator.play_script(history, Ending.NONE).violations
