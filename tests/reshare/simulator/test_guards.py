"""A history for each guard that waits for evidence about the shares. Each fails if its guard is removed.

Most begin with the same few reshares, which the simulator plays only once.
"""

import pytest

from tests.reshare.simulator.runner import Ending

TWO = "create_keys holders=ab\nreshare to=ad"
THREE = "create_keys holders=abc\nreshare to=ad"
STAYING = "create_keys holders=ab\nreshare to=abd"
# Both vertices confirm without an order, as soon as the move gets a place.
MOVE = "create_keys holders=ab\nset_places at=abcd places=0\nmove to=ad"

# The guards of a confirmation and of an erasure.
ERASING = {
    "a_confirmation_waits_for_every_new_holder": f"""{STAYING}
        go_offline at=d
        approve at=a what=deletion
        expect confirmed=-
    """,
    "a_confirmation_reads_the_own_new_share_back": f"""{TWO}
        damage at=a share=new
        approve at=a what=deletion
        expect confirmed=-
    """,
    "an_erasure_after_the_commit_needs_the_new_threshold": """
        create_keys holders=abc
        reshare to=add threshold=3
        go_offline at=c
        approve at=b what=deletion
        go_offline at=b
        approve at=a what=deletion
        lose at=d share=new
        wait seconds=130
        come_back at=b
        come_back at=c
        expect confirmed=ab old=bc
    """,
    "a_prompt_move_needs_no_challenge": f"""{MOVE}
        set_places at=a places=1
        expect old=- challenges=0
    """,
    "stored_counts_for_two_minutes_whatever_the_clock_does_later": f"""{MOVE}
        lose_disk at=d
        wait seconds=130
        step_clock at=a seconds=-125
        set_places at=a places=1
        expect confirmed=-
    """,
    "a_proof_from_the_future_has_expired": f"""{MOVE}
        lose_disk at=d
        step_clock at=a seconds=-3600
        set_places at=a places=1
        expect confirmed=-
    """,
    "a_challenge_that_times_out_ends_the_earlier_proof": f"""{MOVE}
        lose_disk at=d
        look at=a
        wait seconds=20
        set_places at=a places=1
        expect confirmed=-
    """,
    "a_proof_is_as_old_as_its_challenge": f"""{MOVE}
        delay at=d messages=outgoing
        look at=a
        lose_disk at=d
        wait seconds=100
        deliver at=d
        wait seconds=25
        set_places at=a places=1
        expect confirmed=-
    """,
    "a_waiver_covers_no_other_key_outside_a_move": """
        create_keys holders=ab keys=2
        reshare to=ad keys=12
        go_offline at=d
        approve at=a what=deletion key=2
        look at=a
        wait seconds=20
        approve at=a what=waive
        approve at=a what=deletion
        wait seconds=20
        expect old=-
        expect confirmed=- key=2
    """,
    "a_waiver_ends_after_a_day": f"""{TWO}
        go_offline at=d
        look at=a
        wait seconds=20
        approve at=a what=waive
        wait seconds=90000
        approve at=a what=deletion
        wait seconds=20
        expect confirmed=-
    """,
    "a_waiver_from_the_future_has_expired": f"""{TWO}
        go_offline at=d
        look at=a
        wait seconds=100
        approve at=a what=waive
        step_clock at=a seconds=-60
        approve at=a what=deletion
        expect confirmed=-
    """,
}

# The guards of a vote to abort and of a discard.
ABORTING = {
    "a_rejection_waits_for_the_old_quorum_or_an_override": f"""{TWO}
        go_offline at=b
        reject at=a
        wait seconds=20
        expect aborted=-
        approve at=a what=override
        expect aborted=a
    """,
    "a_rejection_reads_the_own_old_share_back": f"""{THREE}
        damage at=a share=old
        reject at=a
        expect aborted=-
    """,
    "a_holder_joins_an_abort_only_with_its_old_share": f"""{THREE}
        damage at=c share=old
        reject at=ab
        expect aborted=ab new=ad
        approve at=d what=discard
        expect new=a
    """,
    "a_holder_joins_an_abort_alone_but_a_discard_waits_for_proofs": f"""{THREE}
        go_offline at=c
        reject at=ab
        go_offline at=a
        go_offline at=b
        come_back at=c
        expect aborted=abc new=ad
        come_back at=b
        expect new=a
    """,
    "an_ordered_discard_waits_for_proofs": f"""{THREE}
        lose_disk at=c
        reject at=ab
        lose_disk at=b
        approve at=d what=discard
        expect new=ad
    """,
    "an_abort_voids_the_answers_to_a_rejection": f"""{THREE}
        go_offline at=d
        reject at=a
        go_offline at=a
        reject at=b
        lose_disk at=b
        lose_disk at=c
        come_back at=a
        expect aborted=abc new=ad
    """,
    "a_passed_deadline_voids_earlier_answers": f"""{TWO}
        wait seconds=604750
        delay at=b messages=outgoing
        reject at=a
        lose_disk at=b
        wait seconds=60
        deliver at=b
        expect aborted=-
    """,
    "an_ordered_discard_needs_as_many_votes_as_the_old_threshold": """
        create_keys holders=abc
        reshare to=ad deletions=3
        go_offline at=c
        approve at=b what=deletion
        reject at=a
        approve at=d what=override
        approve at=d what=discard
        wait seconds=20
        expect aborted=a new=ad
    """,
    "a_restored_share_does_not_follow_an_abort": """
        create_keys holders=abc
        back_up_shares at=c
        reshare to=ad
        restore_shares at=c
        reject at=ab
        carry_file at=a to=c
        expect aborted=ab
        approve at=c what=agree
        expect aborted=abc
    """,
    "an_old_holder_stays_in_the_room_for_a_parked_share": """
        create_keys holders=ab strangers=abcd
        reshare to=ad
        go_offline at=d
        reject at=ab
        wait seconds=70
        come_back at=d
        expect new=-
    """,
    "a_deleted_share_is_not_proved": f"""{TWO}
        go_offline at=d
        reject at=ab
        delete_share at=b
        come_back at=d
        expect old=a new=d
    """,
    "a_restored_holder_proves_its_old_share_by_letter": f"""{TWO}
        wait seconds=130
        restore_database at=b
        reject at=a
        wait seconds=130
        expect aborted=a
    """,
    "an_override_ends_after_a_day": f"""{TWO}
        lose_disk at=b
        record at=a holder=b what=vertex_lost
        approve at=a what=override blindly=1
        wait seconds=90000
        reject at=a
        expect aborted=-
    """,
    "an_override_ends_for_the_whole_move_when_its_silent_holder_responds": """
        create_keys holders=ab keys=2
        set_places at=abcd places=0
        move to=ad keys=12
        go_offline at=b
        reject at=a
        wait seconds=20
        approve at=a what=override
        come_back at=b
        lose_disk at=b
        reject at=a key=2
        wait seconds=20
        expect aborted=a
        expect aborted=- key=2
    """,
    "an_override_asks_first_and_ends_when_another_holder_is_silent": f"""{THREE}
        lose at=a share=old
        look at=a
        approve at=a what=override
        lose_disk at=b
        reject at=a
        wait seconds=20
        expect aborted=-
    """,
    "a_loss_after_an_abort_raises_the_alarm_at_a_parked_share": """
        create_keys holders=abc strangers=abcd
        reshare to=ad
        lose_disk at=c
        reject at=ab
        lose at=a share=old
        restart at=a
        lose at=b share=old
        restart at=b
        wait seconds=20
        expect_page at=d shows=old_shares_lost
    """,
}

# The guards of a vote to abort an attempt whose protocol has failed. A dealer's first step is its promise, and a
# joiner's is to seal its share or to journal its failure.
FAILING = {
    "a_signed_failure_permits_a_vote_without_the_old_quorum": """
        create_keys holders=ab
        crash at=b after=1
        reshare to=bd
        wait seconds=130
        expect aborted=a
    """,
    "a_dealer_that_failed_before_dealing_votes_without_the_old_quorum": """
        create_keys holders=ab
        crash at=b after=1
        crash at=d after=1
        delay at=d messages=outgoing
        reshare to=bd
        stop at=a
        deliver at=d
        expect aborted=a
    """,
    "a_dealer_that_failed_after_dealing_waits_for_the_old_quorum": """
        create_keys holders=ab
        crash at=b after=1
        crash at=d after=1
        reshare to=bd
        wait seconds=130
        expect aborted=-
    """,
    "a_holder_that_knows_no_attempt_proves_its_old_share": """
        create_keys holders=abc
        crash at=d after=1
        reshare to=ad absent=c
        lose_disk at=b
        wait seconds=130
        wait seconds=70
        expect aborted=a
    """,
}
HISTORIES = ERASING | ABORTING | FAILING


@pytest.mark.parametrize("name", HISTORIES)
def test_the_guard_holds(simulator, name):
    assert simulator.play_script(HISTORIES[name], Ending.NONE).violations == {}
