"""Ten pages that approvers see most, about the key Treasury at the vertex `a`. Each function returns a page's URL."""

from functools import partial

from django.utils import timezone

from audit.models import Holding
from console.pages.decisions import decision_url
from console.pages.policy_pages import page_url
from keys.models import Policy, Receipt
from keys.policies.content import content_of
from keys.receipts.signed import STORED, issue
from peers.models import PeerParty
from peers.plans.access import Grant
from reshare.engine.deletions import open_row
from tests.console import cases
from tests.console.at_a import decision_page
from tests.console.payments import TO, held
from tests.decided import decide
from tests.keys.address_book.messages import GENERATOR
from tests.keys.policed import passes, policy_of, rule
from tests.keys.policies.daily_limits import coins
from tests.peers.kits import made as kits
from tests.peers.plans.others import new_party, numbers
from tests.peers.plans.scene import QUORUMS
from tests.transactions.ethereum_encoding import dynamic

ETHER = 10**18
REASON = "The custody contract ends on 31 March"


def treasury(scene, quorum="abc"):
    """Return a key that pays 10 ETH a day. All holders sign for each other."""
    ether = {"chain": 1, "max_per_day": str(10 * ETHER), "max_fee": str(ETHER // 100)}
    rules = (
        rule("transfers", "Ten ETH a day", assets=[ether]),
        rule("operator_approval", "Large payments", actions=["sign"], above=str(ETHER)),
    )
    policy_of(*rules, name="Payments")
    Policy.objects.update(callers=["b", "c"])
    key = scene.key(quorum, name="Treasury", policy=Policy.objects.get(), public_key=GENERATOR)
    PeerParty.objects.update(callers=scene.vertices(quorum), stated_at=timezone.now())
    return key


def _statement(vertex, plan):
    if vertex not in plan.old:
        return Grant()
    return Grant(numbers(plan, {*plan.old} - {vertex}), adds=numbers(plan, plan.joining), judges=True)


def move(role, scene):
    old, new = QUORUMS["move", role]
    key = treasury(scene, old)
    for other in scene.others.values():
        other.policies = [{name: content_of(Policy.objects.get())[name] for name in ("name", "rules")}]
        other.states = partial(_statement, other.id)
    return decision_page(scene.asked(scene.content("move", old, new, [key], reason=REASON)))


def deletion(scene):
    """c leaves and d joins, in a room. All new shares are stored."""
    key, joiner = treasury(scene), new_party()
    PeerParty.objects.create(party=joiner.public, peer=scene.others["d"].peer)
    new = sorted({*key.share.parties, joiner.public.hex()} - {key.parties["c"].public.hex()})
    row = cases.reshare(key.share, old_parties=key.share.parties, new_parties=new, public_key=GENERATOR)
    about = {"kind": STORED, "subject": row.rid, "gid": row.gid}
    for party in (key.parties["b"], joiner):
        encoded = issue(party, **about, k=1, digest=bytes(32))
        Receipt.objects.create(**about, fingerprint=party.public, party=party.public, encoded=encoded)
    waiting = open_row(row, bytes(row.identity.public), row.old_share, map(bytes.fromhex, new))
    waiting.ready_at = timezone.now()
    waiting.save()
    return page_url(waiting)


def payment(scene):
    decision = held(treasury(scene).share, dynamic(to=TO, value=2 * ETHER))
    return decision_url(decision.kind, decision.subject)


def kit(scene):
    return decision_page(scene.asked(kits.content(scene, kits.real_key(scene, name="Treasury"))))


def healthy_key(scene):
    share = treasury(scene).share
    assert passes(share, **coins(ETHER // 2))
    return page_url(share)


def key_with_a_lost_holder(scene):
    url = healthy_key(scene)
    assert decide("vertex_lost", "holder:c", "admin", acknowledged=True)
    return url


def overview(scene):
    move("staying", scene)
    return "/console/"


def old_shares(scene):
    """c was absent when it left, so it still has its old share."""
    share, absent = treasury(scene, "abd").share, new_party().public
    PeerParty.objects.create(party=absent, peer=scene.others["c"].peer)
    old = {"key_id": share.identity_id, "gid": cases.GID, "origin": cases.GID, "threshold": 2, "is_old": True}
    Holding.objects.create(**old, party=absent, holder="c", kind="share", since=timezone.now())
    return "/console/audit/deletion/"


PAGES = {
    **{f"move_{role}": partial(move, role) for role in ("staying", "leaving", "joining")},
    **{
        make.__name__: make
        for make in (deletion, payment, kit, healthy_key, key_with_a_lost_holder, overview, old_shares)
    },
}
