"""Histories in which a vertex misses a loss, a commit or a challenge, mostly because it was offline or restored.

In each, the key must sign without a rescue once the holders return, for operators who do only what the pages say.
"""

import pytest

from tests.reshare.simulator.runner import Ending

HISTORIES = {
    "a_restored_holder_does_not_abort_at_the_deadline_for_storing": """
        create_keys holders=ab
        reshare to=ad
        lose at=b share=old
        look at=b
        lose_disk at=b
        restore_database at=a
        wait seconds=130
    """,
    "a_holder_that_crashed_after_storing_does_not_abort_blindly": """
        create_keys holders=ab
        crash at=b after=8
        reshare to=bd
        lose at=a share=old
        look at=a
        lose_disk at=a
        wait seconds=180
        come_back at=b
        wait seconds=20
    """,
    "a_restored_holder_keeps_its_new_share_when_it_rejects": """
        create_keys holders=ab
        reshare to=bd
        reject at=a
        restore_database at=b
        look at=b
        go_offline at=b
        lose at=a share=old
        look at=a
        come_back at=b
        reject at=b
    """,
    "votes_that_arrive_without_the_loss_permit_no_discard": """
        create_keys holders=ab
        reshare to=bd
        go_offline at=d
        reject at=b
        go_offline at=b
        reject at=a
        lose at=a share=old
        look at=a
        go_offline at=a
        come_back at=d
        restore_database at=b
        wait seconds=70
    """,
    "a_joiner_gets_its_share_back_after_a_restore": """
        create_keys holders=ab
        back_up_database at=d
        reshare to=ad
        approve at=a what=deletion
        approve at=b what=deletion
        expect old=- new=ad
        restore_database at=d
    """,
    "a_restored_database_learns_of_the_commit": """
        create_keys holders=abc
        lose_disk at=c
        reshare to=ad
        approve at=b what=deletion
        go_offline at=b
        approve at=a what=deletion
        restore_database at=b
    """,
    "a_share_restored_at_a_new_vertex_learns_of_the_commit": """
        create_keys holders=abc
        back_up_shares at=b
        lose_disk at=c
        reshare to=ad
        approve at=b what=deletion
        go_offline at=b
        approve at=a what=deletion
        restore_shares at=b
    """,
    "a_restored_holder_gets_the_challenges_of_the_room": """
        create_keys holders=ab
        reshare to=bd
        wait seconds=130
        restore_database at=b
        approve at=a what=deletion
        wait seconds=70
        wait seconds=70
        expect old=- new=bd
    """,
    "a_withdrawn_loss_does_not_block_a_holder_that_cannot_ask": """
        create_keys holders=abcd strangers=abcd
        reshare to=ab absent=cd
        approve at=ab what=deletion
        lose at=a share=new
        look at=a
        carry_file at=a to=c
        bring_back at=a
        wait seconds=70
        approve at=a what=agree
        carry_file at=a to=c
        wait seconds=70
        look at=c
        wait seconds=20
        expect_page at=c shows=waive
        approve at=c what=waive
        approve at=c what=deletion
        wait seconds=20
        expect confirmed=abc
    """,
    "an_override_ends_when_the_loss_is_withdrawn": """
        create_keys holders=ab
        reshare to=abd
        lose at=b share=old
        look at=b
        bring_back at=b
        approve at=a what=override
        wait seconds=70
        approve at=b what=let_act
        reject at=b
        lose_disk at=b
        reject at=a
    """,
    "an_override_does_not_cover_a_second_record_of_a_loss": """
        create_keys holders=ab
        reshare to=abd
        record at=a holder=b what=vertex_lost
        approve at=a what=override
        record at=a holder=b what=vertex_found
        lose_disk at=b
        record at=a holder=b what=vertex_lost
        wait seconds=691200
        wait seconds=20
    """,
    "a_missing_share_is_not_offered_for_a_rescue": """
        create_keys holders=ab
        reshare to=abd
        lose at=b share=old
        look at=b
        expect_page at=d shows=rescue
        lose at=d share=new
        restart at=d
        expect_page at=d lacks=rescue
    """,
    "a_holder_that_cannot_ask_reports_no_lost_share": """
        create_keys holders=abc strangers=c
        reshare to=ab absent=c
        carry_file at=a to=c
        wait seconds=691200
        wait seconds=70
        look at=c
        expect_page at=c lacks=old_shares_lost
    """,
    "a_confirmation_does_not_rely_on_a_proof_from_before_it": """
        create_keys holders=ab
        reshare to=ad
        lose_disk at=d
        approve at=a what=deletion
    """,
    "two_rejections_leave_no_share_and_no_alarm": """
        create_keys holders=abc
        reshare to=abd
        reject at=ab
        wait seconds=20
        expect aborted=abc new=-
        expect_page at=d lacks=alarm
    """,
}
# These show their fault before the recovery, which is slow for them. So CI leaves it to the slow suite.
FAIL_EARLY = (
    "a_restored_holder_keeps_its_new_share_when_it_rejects",
    "a_withdrawn_loss_does_not_block_a_holder_that_cannot_ask",
    "an_override_ends_when_the_loss_is_withdrawn",
    "an_override_does_not_cover_a_second_record_of_a_loss",
    "a_missing_share_is_not_offered_for_a_rescue",
    "a_holder_that_cannot_ask_reports_no_lost_share",
    "two_rejections_leave_no_share_and_no_alarm",
)


@pytest.mark.parametrize("name", FAIL_EARLY)
def test_no_step_endangers_the_key(simulator, name):
    outcome = simulator.play_script(HISTORIES[name], Ending.NONE)
    assert (outcome.violations, outcome.excuses) == ({}, [])


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.long if name in FAIL_EARLY else ()) for name in HISTORIES]
)
def test_the_key_signs_without_a_rescue(simulator, name):
    outcome = simulator.play_script(HISTORIES[name], Ending.SIGNATURE)
    assert (outcome.violations, outcome.excuses, outcome.rescues) == ({}, [], 0)
    assert simulator.world.truth.quorums(simulator.world.truth.keys[0])
