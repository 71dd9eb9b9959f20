"""The value of each protected fact, as the set of its protections. A fact is loosened if its set loses an element."""

from itertools import compress

from audit.models import Holding, Kit
from keys.models import ApiUser, KeyShare, PairState, Policy, Stop
from keys.shares.erasure import share_key_exists
from peers.models import Peer
from reshare.models import Reshare, SharingOrder

GRANTS = {"confirms_deletion", "confirms_refresh", "callers_sign_anything", *Policy.GRANTED, *"bcd"}
DAYS = (30, 365, Policy.MAX_REFRESH_DAYS)
SHARES = (Holding.Kind.SHARE, Holding.Kind.PARKED)
STATES = ("counts", "is not lost", "is not stated as destroyed")
LISTED = "is present, listed or erased"


def _of_policy(policy):
    if policy is None:
        return {f"no {grant}" for grant in GRANTS}
    given = {*policy.allows, *policy.callers, *(name for name in GRANTS if getattr(policy, name, False))}
    rules = {f"{rule.kind} {rule.parameters}" for rule in policy.rules.all()}
    refreshes = {f"refresh within {days} days" for days in DAYS if (policy.refresh_every_days or days + 1) <= days}
    return rules | refreshes | {f"no {grant}" for grant in GRANTS - given}


def _policies(shares):
    policies = Policy.objects.prefetch_related("rules").in_bulk()
    for share in shares:
        yield from ((share.id, each) for each in _of_policy(policies.get(share.policy_id)))
        yield from ((share.id, each["name"]) for each in share.received_policies)
    for user_id, policy_id in ApiUser.objects.exclude(shares=None).values_list("id", "default_policy"):
        yield from ((user_id, each) for each in _of_policy(policies.get(policy_id)))


def _holdings(shares):
    """Yield each holding that counts. This vertex's own share may leave the ledger only with its bytes.

    A backup's reader can vote, and so complete an attempt. Its new shares are then the present ones.
    """
    rows, own = list(Holding.objects.all()), {(share.identity.public, share.gid) for share in shares}
    completed = Reshare.objects.exclude(completed_at=None)
    made = dict(completed.values_list("new_gid", "new_parties"))
    yield from ((party, gid.hex(), "parked", x) for gid, parties in made.items() for party in parties for x in STATES)
    present = made.keys() - set(completed.values_list("gid", flat=True))
    for row in rows:
        if row.ended_at is None and not (row.kind in SHARES and (row.party, row.gid) in own):
            holding = compress(STATES, (True, row.lost_at is None, row.stated_at is None))
            yield from ((row.party.hex(), row.gid.hex(), row.kind, state) for state in holding)
    ends = {(row.party, row.gid): row.ended_at for row in rows if row.kind in SHARES}
    for share in shares:
        place = share.identity.public, share.gid
        is_shown = ends[place] is None if place in ends else share.state in KeyShare.SIGNING or share.gid in present
        if is_shown or not share_key_exists(share):
            yield share.id, LISTED


def protections():
    shares = list(KeyShare.objects.select_related("identity").exclude(gid=None))
    agreed = set(SharingOrder.objects.filter(kind="agree").values_list("gid", flat=True))
    found = {
        "a share's suspension": [share.id for share in shares if share.suspended],
        "the lack of an agreement": [share.id for share in shares if share.gid not in agreed],
        "a policy": _policies(shares),
        "a holding": _holdings(shares),
        "a kit": Kit.objects.values_list("id", flat=True),
        "a ban": PairState.objects.filter(banned_at__isnull=False, lifted_at=None).values_list("id", flat=True),
        "the stop": Stop.objects.values_list("id", flat=True),
        # The removal of a peer protects more than its suspension.
        "a peer's suspension": set("bcd") - set(Peer.objects.filter(suspended_at=None).values_list("name", flat=True)),
    }
    return {(name, each) for name, elements in found.items() for each in elements}


def required(gained):
    """Return the protections that must hold whether or not they did before.

    The ledger lacks no share. If any share of a key has `gained` a policy, the share that signs has it too.
    """
    shares = KeyShare.objects.exclude(gid=None).only("public_key", "state").in_bulk()
    signing = {share.public_key: share.id for share in shares.values() if share.state in KeyShare.SIGNING}
    attached = [each for name, each in gained if name == "a policy" and each[0] in shares]
    policies = {(signing.get(shares[share_id].public_key), rule) for share_id, rule in attached}
    listed = {("a holding", (share_id, LISTED)) for share_id in shares}
    return listed | {("a policy", each) for each in policies if each[0] is not None}
