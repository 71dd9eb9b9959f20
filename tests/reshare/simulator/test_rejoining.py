"""Histories in which a reshare hangs, and an old holder whose share is gone joins the next one as a new party."""

import pytest

from tests.reshare.simulator.runner import Ending

pytestmark = pytest.mark.long

# The new holders, and a history that ends when they have stored the shares of the superseding reshare.
HISTORIES = {
    "the_old_party_departs_while_the_new_one_joins": (
        "abc",
        """
        create_keys holders=abc
        reshare to=abd
        lose at=b share=old
        look at=b
        supersede to=aBc
        """,
    ),
    "the_old_party_is_absent": (
        "abc",
        """
        create_keys holders=abc
        reshare to=abd
        lose at=b share=old
        look at=b
        supersede to=aBc absent=b
        """,
    ),
    "the_vote_of_a_party_without_a_share_is_needed": (
        "abcd",
        """
        create_keys holders=abcd
        reshare to=abc
        lose at=c share=old
        lose at=d share=old
        look at=cd
        supersede to=abCD
        """,
    ),
    "the_holder_has_erased_its_share_for_new_ones_that_are_lost": (
        "abc",
        """
        create_keys holders=abc
        reshare to=ad
        go_offline at=c
        approve at=b what=deletion
        go_offline at=b
        approve at=a what=deletion
        expect old=bc
        lose at=d share=new
        look at=d
        wait seconds=130
        come_back at=b
        come_back at=c
        expect old=bc
        supersede to=Abc
        """,
    ),
}


@pytest.mark.parametrize("name", HISTORIES)
def test_superseding_reshare_completes(simulator, name):
    holders, history = HISTORIES[name]
    ending = f"""
        approve at={holders} what=deletion
        wait seconds=20
        expect old=- new={holders}
    """
    outcome = simulator.play_script(history.rstrip() + ending, Ending.SIGNATURE)
    assert (outcome.violations, outcome.excuses, outcome.rescues) == ({}, [], 0)
    assert [attempt.is_complete for attempt in simulator.world.truth.attempts_of(1)] == [False, True]
