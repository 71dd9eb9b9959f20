"""Reshares in rooms beside the last commit that neither tells absent holders of them nor warns about their risks.

The vertices a and b are upgraded, and c and d are not. All four are peers.
"""

import pytest

from cluster import peers
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import FourCompanies
from tests.upgrade.releases import release_of
from tests.vertices.outside import (
    keygen,
    new_party,
    parallel_map,
    renewed,
    reshare_body,
    reshare_of,
    room,
    sign,
    until,
)

pytestmark = pytest.mark.long
COMMIT = "6f49ea23"


@pytest.fixture(scope="module")
def companies(tmp_path_factory):
    folder = tmp_path_factory.mktemp("rooms")
    with FourCompanies(release_of(COMMIT), export(resolve(COMMIT), folder / "source"), folder / "cluster") as started:
        peers.introduce(started)
        started.upgrade_relay()
        for name in "ab":
            started.upgrade(name)
        yield started


def new_parties(companies, names):
    """Return a party for each letter. Each has a user of its own."""
    return [new_party(vertex.url, vertex.admin_token, "ed25519") for vertex in map(companies.vertex, names)]


def reshare(old, new, threshold=2):
    """Let these old holders and the new quorum meet in a room. Return the new quorum with its new key ids."""
    parties = [*new, *(party for party in old if party not in new)]
    name, expected = room(parties[0], len(parties)), {"expected_pubkey": old[0].key["public_key"]}

    def call(party):
        role = "new" if party not in old else "existing" if party in new else "departing"
        body = reshare_body(party, new, threshold, name) | expected
        return party.user.ok(f"POST /ed25519/reshare/{role}-party", body)

    return renewed(new, [answer["key_id"] for answer in parallel_map(parties, call)[: len(new)]])


# Six parties are numbered from 0, and two vertices hold them in turn. A case has the old holders and their threshold,
# those of them that are in the room, and the new holders, of which any two can sign.
RISKY = {
    "one vertex can sign alone": ("01", 2, "01", "013"),
    "a vertex replaces its party with another user's": ("01", 2, "01", "03"),
    "only joiners remain": ("01", 2, "01", "23"),
    "the threshold falls": ("012", 3, "012", "012"),
    "too few old holders are in the room to complete it": ("0123", 2, "01", "01"),
    "a vertex joins again without its old party": ("012", 2, "01", "014"),
}


@pytest.mark.parametrize("names", ["cd", "ab"], ids=["earlier release", "upgraded"])
@pytest.mark.parametrize("case", RISKY)
def test_rooms_accept_what_the_earlier_release_accepted(companies, case, names):
    holders, threshold, present, quorum = RISKY[case]
    parties = dict(zip("012345", new_parties(companies, names * 3), strict=True))
    keygen([parties[number] for number in holders], threshold)
    new = reshare([parties[number] for number in present], [parties[number] for number in quorum])
    assert {party.key["state"] for party in new} == {"quarantined"}


def begin(companies, dealers):
    """Let two holders of a 2-of-4 key reshare it to themselves, and confirm. A third confirmation is needed."""
    old = dict(zip("abcd", new_parties(companies, "abcd"), strict=True))
    keygen(list(old.values()), 2)
    for party in old.values():
        until(lambda party=party: sorted(party.key["party_names"].values()), list("abcd"))
    present = [old[name] for name in dealers]
    new = reshare(present, present)
    for party in present:
        decide(party, "confirm-deletion")
    until(lambda: [reshare_of(party)["confirmed"] for party in present], [2, 2])
    return old, new


def decide(party, route, **fields):
    """Wait until a party's vertex knows the reshare and accepts this decision of its admin."""
    until(lambda: states(party), ["voting"])
    until(lambda: party.admin.call(f"POST /reshares/{reshare_of(party)['rid']}/{route}", fields).status, 200)


def states(party):
    return [line["state"] for line in party.user.ok("GET /reshares")["results"]]


def copy_receipts(sender, recipient):
    route = f"/reshares/{reshare_of(sender)['rid']}/receipts"
    found = sender.admin.ok(f"GET {route}")
    recipient.admin.ok(f"POST {route}", {field: found[field] for field in ("receipts", "preimage")})


def assert_ends_clean(old, new):
    until(lambda: {name: states(party) for name, party in old.items()}, {name: ["clean"] for name in old})
    assert {party.key["state"] for party in old.values()} == {"erased"}
    sign(new)


def test_earlier_release_deals_and_is_absent_and_no_file_is_needed(companies):
    """The upgraded dealer tells b and brings it the proof of c. Only the complete reshare reaches d."""
    old, new = begin(companies, dealers="ac")
    until(lambda: reshare_of(old["a"])["situation"]["untold"], [old["d"].keygen_id])
    assert states(old["d"]) == []
    decide(old["b"], "confirm-deletion")
    assert_ends_clean(old, new)


def test_absent_holders_of_the_earlier_release_need_the_receipts(companies):
    old, new = begin(companies, dealers="ab")
    assert set(reshare_of(old["a"])["situation"]["carry_file_to"]) == {old["c"].keygen_id, old["d"].keygen_id}
    copy_receipts(old["a"], old["c"])
    decide(old["c"], "confirm-deletion")
    until(lambda: reshare_of(old["c"])["deleted"], 1)
    copy_receipts(old["c"], old["a"])
    assert_ends_clean(old, new)


def test_absent_holder_needs_the_receipts_and_a_waiver_if_all_dealers_run_the_earlier_release(companies):
    old, new = begin(companies, dealers="cd")
    copy_receipts(old["c"], old["a"])
    decide(old["a"], "confirm-deletion")
    until(lambda: reshare_of(old["a"])["situation"]["phase"], "cannot_ask")
    assert old["a"].key["state"] == "retiring"
    decide(old["a"], "waive", checked_with_holders=True)
    until(lambda: reshare_of(old["a"])["deleted"], 1)
    copy_receipts(old["a"], old["c"])
    assert_ends_clean(old, new)
