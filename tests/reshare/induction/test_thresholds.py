"""The product's thresholds make quorums intersect as `spec.INTERSECTIONS` assumes, for every n, t and d.

The product's own functions compute the thresholds, from symbolic numbers. Linear integer arithmetic is decidable.
"""

from itertools import product
from types import SimpleNamespace

import pytest
from z3 import And, Int, Ints, Not, Sum

from mpc.attempt import HelloComplete
from mpc.quorums import deletions_range
from mpc.shares import MAX_PARTIES
from reshare.rule.types import Attempt
from tests.reshare.induction import spec
from tests.reshare.induction.finite import THRESHOLDS, Instance
from tests.reshare.induction.logic import solve

n, t = Ints("n t")


def symbolic_attempt(name):
    attempt = SimpleNamespace(n=n, t=t, d=Int(name))
    attempt.f = Attempt.f.fget(attempt)
    return attempt


# Two attempts may differ in d. A party that counts promises takes f from any one of them, the lowest that it knows.
ONE, OTHER = symbolic_attempt("d"), symbolic_attempt("other d")
# The number of old parties in each region of a Venn diagram of two quorums and the liars.
REGIONS = {region: Int(f"region {region}") for region in product((True, False), repeat=3)}
FIRST, SECOND, LIARS = (Sum([size for region, size in REGIONS.items() if region[index]]) for index in range(3))
SHARED_HONEST = REGIONS[True, True, False]
SHARED = SHARED_HONEST + REGIONS[True, True, True]
ASSUMPTIONS = And(
    *(size >= 0 for size in REGIONS.values()),
    Sum(list(REGIONS.values())) == n,
    t >= 1,
    t <= n,
    ONE.f >= LIARS,
    OTHER.f >= LIARS,
)


def needed(name, attempt=ONE):
    return THRESHOLDS[name](attempt)


def quorums(first, second):
    return And(first <= FIRST, second <= SECOND)


# For each axiom, its premise and its conclusion as statements about sizes.
CLAIMS = {
    "deleters and promisers": (
        quorums(needed("completes"), needed("promises", OTHER)),
        needed("vouch", OTHER) <= SHARED_HONEST,
    ),
    "witnesses": (True, needed("vouch") > LIARS),
    "deleters and signers": (quorums(needed("completes"), needed("signs_old")), SHARED_HONEST >= 1),
    "confirmers and keepers": (quorums(needed("commits"), needed("keeps", OTHER)), SHARED_HONEST >= 1),
    "confirmers and aborters": (quorums(needed("commits"), needed("aborts")), SHARED >= 1),
    "keepers can sign": (True, needed("keeps") >= needed("signs_old")),
    "all old parties can keep": (True, needed("keeps") <= n),
}


@pytest.mark.parametrize("name", spec.INTERSECTIONS)
def test_thresholds_imply_the_axiom(name):
    premise, conclusion = CLAIMS[name]
    assert solve(ASSUMPTIONS, premise, Not(conclusion)) is None
    assert solve(ASSUMPTIONS, premise, LIARS == 2, ONE.d < OTHER.d, OTHER.d <= n) is not None


@pytest.mark.parametrize(("size", "threshold"), [(2, 2), (3, 2), (4, 2), (4, 3), (5, 3)])
def test_axioms_hold_with_f_liars_but_not_with_one_more(size, threshold):
    """This evaluates the axioms themselves, so it also checks that CLAIMS translates them correctly."""
    old = tuple("ABCDE"[:size])
    allowed = deletions_range(size, threshold)
    for d in allowed:
        attempts = [
            Attempt(rid, 1, b"", b"", old, threshold, ("X",), 1, d) for rid, d in (("a", d), ("b", allowed[-1]))
        ]
        f = attempts[0].f
        assert Instance(attempts, 1, liars=old[:f]).satisfies_axioms()
        assert not Instance(attempts, 1, liars=old[: f + 1]).satisfies_axioms()


def test_protocol_needs_as_many_dealers_as_a_carry_needs_promises():
    """The specification has one kind of quorum for both. `mpc/` computes its own, here at every size that it allows."""
    for size in range(2, MAX_PARTIES + 1):
        old = tuple(range(size))
        for threshold in range(2, size + 1):
            for d in deletions_range(size, threshold):
                hello = SimpleNamespace(d=d, old_identities=old, old_t=threshold)
                hello.f = HelloComplete.f.fget(hello)
                attempt = Attempt(b"a", 1, b"", b"", old, threshold, old, threshold, d)
                assert HelloComplete.p.fget(hello) == needed("promises", attempt)
