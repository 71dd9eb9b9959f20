"""Shrunken histories that once had a violation.

Each comment has the seed that found the history, and the product's version, because a seed's steps depend on it.
"""

import pytest

from tests.reshare.simulator.runner import Ending

HISTORIES = {
    # Seen on real vertices whose database was restarted. Strangers learn of c's attempt only in its room.
    "a_timeout_in_the_first_round_strands_no_key": """
        create_keys holders=abc strangers=abcd
        delay at=a messages=incoming
        delay at=b messages=incoming
        reshare to=abd
        wait seconds=25
        wait seconds=130
        expect_page at=c shows=supersede
        deliver at=a
        deliver at=b
        wait seconds=30
        expect aborted=abc old=abc new=-
        expect_page at=a shows=aborted
        expect_page at=c shows=aborted
    """,
    # Seed 3252 on 0.6.0
    "a_deadline_keeps_the_new_shares_if_an_old_one_is_lost": """
        create_keys holders=ab
        reshare to=abd
        lose at=a share=old
        wait seconds=691200
    """,
    # Seed 659439147 on 0.8.0
    "a_page_says_how_to_take_back_the_loss_of_a_holder_that_returns": """
        create_keys holders=abc
        lose_disk at=c
        reshare to=bd
        approve at=a what=deletion
        go_offline at=a
        approve at=b what=deletion
        go_offline at=d
        wait seconds=130
        come_back at=a
        record at=a holder=d what=vertex_lost
    """,
    # Seed 7049136 on 0.8.0
    "holders_of_parked_shares_learn_that_an_old_share_was_deleted": """
        create_keys holders=abc
        reshare to=abd
        approve at=a what=deletion
        wait seconds=691200
        delete_share at=c
        delete_share at=b
    """,
    # Seed 462962006 on 0.8.0
    "a_waiting_share_whose_policy_was_lost_can_be_rescued": """
        create_keys holders=ab keys=2
        reshare to=ad keys=12
        look at=d
        record at=d holder=a what=vertex_lost operators=1
        restore_database at=d
        approve what=deletion at=a operators=1
        step_clock at=b seconds=130
        step_clock at=d seconds=-20
        wait seconds=20
        supersede to=abd threshold=3
        record at=a holder=b what=vertex_lost
        approve at=a what=override key=2
        record at=a holder=b what=vertex_found
        lose_disk at=b
        record at=a holder=b what=vertex_lost
        reject at=a key=2
        wait seconds=20
        wait seconds=691200
        wait seconds=20
    """,
    # Seed 133905968 on 0.8.0
    "a_restored_holder_is_told_of_a_failed_attempt_that_needs_its_vote": """
        create_keys holders=abc threshold=3
        crash at=c after=2
        reshare to=bcd
        crash at=b after=1
        wait seconds=130
        reject at=a
        restore_database at=c
        pass_receipts to=bcd at=a
        restore_database at=c
        come_back at=b
    """,
    # Seed 3043 on 0.6.0
    "a_clock_set_back_revives_no_proof": """
        create_keys holders=abc
        lose_disk at=c
        reshare to=ad
        approve at=b what=deletion
        go_offline at=b
        approve at=a what=deletion
        wait seconds=20
        approve what=carry at=a
        wait seconds=130
        delay at=d messages=incoming
        wait seconds=130
        come_back at=b
        step_clock at=a seconds=-275
    """,
    # Seed 3052 on 0.6.0
    "a_response_ends_the_waiver_for_all_keys": """
        create_keys holders=ab keys=2
        set_places at=abcd places=0
        move to=ad keys=12
        go_offline at=d
        wait seconds=130
        look at=a
        wait seconds=20
        approve what=waive at=a
        come_back at=d
        go_offline at=d
        look at=a key=2
        wait seconds=20
    """,
    # Seed 3052 on 0.6.0
    "a_stopped_vertex_casts_no_confirmation": """
        create_keys holders=ab
        set_places at=abcd places=0
        move to=ad
        stop at=a
    """,
    # Seed 3108 on 0.6.0
    "a_cancelled_move_casts_no_confirmation": """
        create_keys holders=abc
        set_places at=abcd places=0
        move_through at=b to=ad
        cancel_move at=b
    """,
    # Seed 3056 on 0.6.0
    "an_absent_share_is_not_called_erased": """
        create_keys holders=abc scheme=ecdsa
        move_through at=a to=ad absent=c
        reshare to=bcd
        lose at=d share=old
    """,
    # Seed 3056 on 0.6.0
    "a_data_key_that_returns_after_its_erasure_is_destroyed": """
        create_keys holders=abc scheme=ecdsa
        move_through at=a to=ad absent=c
        reshare to=bcd
        wait seconds=130
        damage at=d share=new what=pair_state
        wait seconds=20
        approve what=deletion at=a
        wait seconds=130
        step_clock at=a seconds=-208
        lose at=d share=old
        restart at=d
        approve what=waive at=a
        bring_back at=d
    """,
    # Seed 3000 on 0.6.0
    "a_lost_pair_state_does_not_strand_a_half_erased_key": """
        create_keys holders=abc scheme=ecdsa
        lose_disk at=c
        reshare to=ad
        approve at=b what=deletion
        go_offline at=b
        approve at=a what=deletion
        lose at=a share=new what=pair_state
        wait seconds=130
    """,
    # Seed 3164 on 0.6.0
    "the_loss_of_a_remaining_holder_does_not_strand_the_key": """
        create_keys holders=ab
        reshare to=abd
        wait seconds=130
        lose_disk at=b
    """,
    # Seed 38161343 on 0.7.0
    "a_vertex_that_refuses_a_running_plan_is_not_asked_without_pause": """
        create_keys holders=abc
        set_places at=abcd places=0
        move_through at=c to=bcd absent=a
        restore_database at=b
        wait seconds=3
    """,
    # Seed 243023108 on 0.7.0
    "the_vote_of_a_lost_old_share_permits_no_discard": """
        create_keys holders=abc
        set_places at=abcd places=0
        move_through at=a to=ad
        lose_disk at=b
        wait seconds=3456000
        lose at=a share=old
        approve what=discard at=a
    """,
    # Seed 306945682 on 0.7.0
    "a_pair_state_is_repaired_without_a_vertexs_damaged_party": """
        create_keys holders=abc scheme=ecdsa
        reshare to=abdd threshold=3
        approve at=a what=deletion
        go_offline at=a
        approve at=b what=deletion
        damage at=d share=new
        damage at=a share=new what=pair_state
        lose at=a share=new what=pair_state
    """,
    # Seed 113 on 0.6.0
    "absent_peers_are_told_and_the_reshare_ends": """
        create_keys holders=abcd
        reshare to=ab absent=cd
    """,
    # Seed 193 on 0.6.0
    "a_company_that_joins_again_erases_its_old_share": """
        create_keys holders=abc
        reshare to=abC absent=c
        approve at=ab what=deletion
    """,
    # No seed, on 0.7.0
    "a_confirmation_that_is_cast_is_not_called_held": """
        create_keys holders=abc
        reshare to=ab
        record at=a holder=b what=vertex_lost
        record at=a holder=c what=vertex_lost
        approve at=a what=deletion
    """,
    # No seed, on 0.7.0
    "a_clock_set_back_does_not_delay_the_letters_to_an_absent_holder": """
        create_keys holders=abc
        go_offline at=c
        reshare to=ab absent=c
        step_clock at=a seconds=172800
        step_clock at=b seconds=172800
        wait seconds=70
        step_clock at=a seconds=-172800
        step_clock at=b seconds=-172800
    """,
    # No seed, on 0.7.0
    "orders_to_carry_two_attempts_do_not_outbid_each_other_for_ever": """
        create_keys holders=abcd strangers=cd
        reshare to=ab absent=cd
        approve at=ab what=deletion
        supersede to=ab absent=cd
        carry_file at=a to=c
    """,
    # Seed 205755731, on 0.7.0
    "agreeing_on_the_reshare_releases_a_new_share_that_was_found_again": """
        create_keys holders=abc
        reshare to=abd
        lose at=b share=new
        approve at=b what=deletion
        bring_back at=b
        wait seconds=1800
        approve what=agree at=b
    """,
    # Seed 394515850, on 0.7.0
    "a_failed_attempt_that_only_one_holder_knows_can_be_superseded": """
        create_keys holders=abc threshold=3
        delay at=a messages=outgoing
        refresh
        wait seconds=130
    """,
    # Seed 4799783, on 0.7.0
    "a_failed_attempt_that_only_a_joiner_knows_ends_when_the_change_is_repeated": """
        create_keys holders=abc
        reshare to=ad absent=c
        approve at=ab what=deletion
        wait seconds=130
        delay at=c messages=outgoing
        move to=bcd
        wait seconds=130
    """,
    # Seed 365264358, on 0.7.0
    "a_peer_that_missed_a_complete_reshare_erases_within_an_hour": """
        create_keys holders=abc
        go_offline at=c
        reshare to=ab absent=c
        approve at=ab what=deletion
        wait seconds=691200
    """,
    # Seed 724639583, on 0.7.0
    "an_order_waits_for_the_lease_of_a_crashed_worker": """
        create_keys holders=abcd threshold=3 strangers=c
        reshare to=abd absent=c
        approve at=a what=deletion
        wait seconds=20
        crash at=b after=2
        approve what=deletion at=b
        come_back at=b
        approve what=carry at=b
    """,
    # Seed 3, on 0.7.0
    "holders_that_were_all_restored_exchange_their_receipts": """
        create_keys holders=ab
        reshare to=ab
        go_offline at=b
        restore_database at=a
        restore_database at=b
        lose at=b share=old
    """,
    "a_restored_holder_can_waive_its_own_lost_new_share": """
        create_keys holders=ab
        back_up_shares at=a
        reshare to=abd
        restore_shares at=a
        carry_file at=b to=a
        approve at=a what=agree
        approve at=a what=deletion
        wait seconds=20
        approve at=a what=waive
        wait seconds=20
        expect confirmed=ab
    """,
    "a_session_aborts_if_a_receipt_has_stored_its_attempt_first": """
        create_keys holders=abc
        refresh
        steal at=b
        intrude claim=lost
        intrude claim=lost
    """,
}
# The histories that run in CI, with the shortest ending that shows their fault. The others take several seconds each,
# and either check no guard or have a shorter history in test_guards.py or a direct test in tests/reshare/possession.
IN_CI = {
    "a_timeout_in_the_first_round_strands_no_key": Ending.SIGNATURE,
    "a_session_aborts_if_a_receipt_has_stored_its_attempt_first": Ending.NONE,
    "a_restored_holder_can_waive_its_own_lost_new_share": Ending.NONE,
    "a_deadline_keeps_the_new_shares_if_an_old_one_is_lost": Ending.NONE,
    "a_page_says_how_to_take_back_the_loss_of_a_holder_that_returns": Ending.SIGNATURE,
    "holders_of_parked_shares_learn_that_an_old_share_was_deleted": Ending.SIGNATURE,
    "a_response_ends_the_waiver_for_all_keys": Ending.NONE,
    "a_stopped_vertex_casts_no_confirmation": Ending.SIGNATURE,
    "a_cancelled_move_casts_no_confirmation": Ending.SIGNATURE,
    "the_vote_of_a_lost_old_share_permits_no_discard": Ending.NONE,
    "an_absent_share_is_not_called_erased": Ending.SIGNATURE,
    "a_data_key_that_returns_after_its_erasure_is_destroyed": Ending.SIGNATURE,
    "agreeing_on_the_reshare_releases_a_new_share_that_was_found_again": Ending.SIGNATURE,
    "a_peer_that_missed_a_complete_reshare_erases_within_an_hour": Ending.FULL,
    "an_order_waits_for_the_lease_of_a_crashed_worker": Ending.NONE,
    "holders_that_were_all_restored_exchange_their_receipts": Ending.SIGNATURE,
}
assert HISTORIES.keys() >= IN_CI.keys()


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in IN_CI else pytest.mark.long) for name in HISTORIES]
)
def test_history_has_no_violation(simulator, name):
    outcome = simulator.play_script(HISTORIES[name], IN_CI.get(name, Ending.FULL))
    assert outcome.violations == {}
    assert simulator.world.truth.attempts, "the history started no reshare"
