"""Tests that the record of either of a share's generations suspends it, and that only operators lift that."""

import pytest

from keys.models import KeyShare
from reshare.engine.executor import advance
from reshare.evidence import acceptor_record
from reshare.models import Reshare
from reshare.rule.view import EMPTY
from reshare.services.reconcile import reconcile
from tests.decided import abort, decide

pytestmark = pytest.mark.long


def replace_record(share, record=EMPTY):
    """Change the record of a share's generation, as a restore of the keystore does."""
    named = bytes(share.identity.public), bytes(share.gid)
    acceptor_record.replace(*named, expected=acceptor_record.read(*named), record=record)
    advance(*named)


def is_suspended_after_all_steps():
    """Let each generation take its steps, and return whether the share that signs is suspended after each."""
    found = set()
    for share in KeyShare.objects.order_by("created_at"):
        advance(bytes(share.identity.public), bytes(share.gid))
        found.add(KeyShare.objects.get(state="active").suspended)
    reconcile()
    (reason,) = found | {KeyShare.objects.get(state="active").suspended}
    return bool(reason)


@pytest.fixture
def shares(sites):
    """The erased and the present share of a, whose last reshare was aborted."""
    sites.generate("ab")
    sites.reshare("ab", confirming="ab")
    sites.vote(sites.deal("ab"), "ab", abort)
    present = sites.at("a").share
    return present.predecessor, present


def test_suspension_outlasts_other_generations_and_a_second_restore(sites, shares):
    erased, present = shares
    record = acceptor_record.read(bytes(present.identity.public), bytes(present.gid))
    replace_record(present)
    assert is_suspended_after_all_steps()
    replace_record(present, record)
    assert is_suspended_after_all_steps()
    assert decide("let_act", present.id, "admin")
    sites.run_tasks()
    assert not is_suspended_after_all_steps()
    replace_record(erased)
    assert is_suspended_after_all_steps(), "the agreement covers no later restore"


def test_earlier_generation_suspends_a_share_until_operators_agree_on_either_page(sites, shares):
    erased, present = shares
    for kind, subject in (("agree", Reshare.objects.get(new_share=present)), ("let_act", present)):
        replace_record(erased)
        assert is_suspended_after_all_steps()
        assert decide(kind, subject.id, "admin")
        sites.run_tasks()
        assert not is_suspended_after_all_steps()
