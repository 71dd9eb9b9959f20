"""Tests of the table of protected facts, and of its watcher."""

import inspect
import pkgutil

import pytest
from django.db import transaction
from django.db.models import F
from django.db.models.functions import Now

from audit.models import Decision, Holding, Kit
from keys.models import ApiUser, KeyShare, PairState, Policy, Stop
from keys.policies import attaching
from peers.models import Peer
from reshare.models import SharingOrder
from tests.console.cases import new_key, policy
from tests.locks import watching
from tests.locks.protected import FACTS
from vertex.errors import ApiError
from vertex.postgres.rows import execute, execute_later, fetch_each, update

STATEMENTS = {
    "a share's suspension": lambda: update(KeyShare, "true", [], {"name": "", "suspended": ""}),
    "the agreement that lifts a suspension": lambda: SharingOrder.objects.update(about={}),
    "a key's policy": lambda: KeyShare.objects.update(policy=None),
    "the rules of a key's old quorum": lambda: execute_later("UPDATE keys_keyshare SET received_policies = '[]'", []),
    "a key's owner": lambda: KeyShare.objects.update(user=F("user")),
    "a user's default policy": lambda: ApiUser.objects.update(default_policy=None),
    "a policy's rules": lambda: Policy.rules.through.objects.all().delete(),
    "a policy's grants": lambda: Policy.objects.update(allows=["export"]),
    "a policy's refreshes": lambda: Policy.objects.update(refresh_every_days=None),
    "the end of a holding": lambda: Holding.objects.update(ended_at=Now()),
    "the statement that copies are destroyed": lambda: Holding.objects.update(stated_at=Now()),
    "the write-off of a holding": lambda: Holding.objects.update(lost_at=None),
    "a ban": lambda: PairState.objects.update(banned_at=None),
    "the stop": lambda: execute("DELETE FROM keys_stop"),
    "a peer's suspension": lambda: Peer.objects.update(suspended_at=None),
    "a key's kits": lambda: (list(Kit.objects.all()), fetch_each("SELECT certificate FROM audit_kit", [[]])),
}


@pytest.mark.parametrize("name", FACTS)
def test_one_function_takes_the_authority_and_any_other_is_a_fault(db, lock_faults, monkeypatch, name):
    fact = FACTS[name]
    function, *_ = map(pkgutil.resolve_name, (fact.function, *fact.others))
    if fact.authority is not None:
        authority = eval(fact.authority, inspect.unwrap(function).__globals__)
        assert authority in inspect.get_annotations(function, eval_str=True).values()
    with monkeypatch.context() as patch, transaction.atomic():
        patch.setattr(watching, "_callers", lambda: ["keys.views:another"])
        STATEMENTS[name]()
        assert Kit.objects.count() == Stop.objects.count()
    assert {line.partition(" is touched")[0] for line in lock_faults.readlines()} == {name}


@pytest.mark.parametrize("by", ["admin", Decision(state="proposed")], ids=["one actor", "a proposal"])
@pytest.mark.parametrize("fields", [{}, {"allows": ["export"]}, {"refresh_every_days": 31}], ids=str)
def test_policy_is_replaced_by_a_looser_one_only_with_a_taken_decision(db, by, fields):
    present = policy("Limits")
    Policy.objects.update(refresh_every_days=30)
    key, looser = new_key(policy=present), Policy.objects.create(name="Looser", **{"refresh_every_days": 30} | fields)
    looser.rules.set(present.rules.all() if fields else [])
    with pytest.raises(ApiError, match="two operators"):
        attaching.attach_to_keys([key], looser, by)
    attaching.attach_to_keys([key], looser, Decision(state="taken", decided_by="admin"))
    assert KeyShare.objects.get().policy == looser
