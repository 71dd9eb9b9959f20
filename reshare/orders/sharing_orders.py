"""Orders about one generation of a key's shares.

A user can order the deletion of a share. An operator can let a party go on after contradicting receipts or a restore of
the keystore.
"""

from collections.abc import Collection

from django.db.models import Q

from audit.models import Decision
from keys.models import KeyShare, Operation, PartyIdentity
from reshare.models import Reshare, SharingOrder
from reshare.orders import queries
from reshare.rule.facts import conflicts
from reshare.rule.types import Acceptor, Attempt, Order, OrderKind, Receipt
from reshare.rule.view import View

Kind = SharingOrder.Kind


def read(
    identity: bytes, gid: bytes, *, acceptor: Acceptor, attempts: Collection[Attempt], receipts: Collection[Receipt]
) -> frozenset[Order]:
    """Return the orders about these shares that are valid now.

    An operator's agreement covers only the problems that the operator knew. After a new problem, an operator must agree
    again.
    """
    found = set()
    for row in queries.sharing_orders_of(identity, gid):
        if row.kind == Kind.DELETE:
            if _is_wanted(row):
                found.add(Order(OrderKind.DELETE))
        elif row.about["restored"] or not acceptor.restored:
            liars = {conflict.party.hex() for conflict in conflicts(attempts, receipts)}
            if liars <= set(row.about["parties"]):
                found.add(Order(OrderKind.AGREE))
    return frozenset(found)


def _is_wanted(row: SharingOrder) -> bool:
    """Return whether this order to delete a share is still valid.

    The order becomes invalid if the API call that requested the deletion ends before the deletion begins.
    """
    waits = Operation.objects.filter(id=row.about.get("operation"), state=Operation.State.PENDING).exists()
    shares = KeyShare.objects.filter(identity_id=row.identity_id, gid=row.gid, state=KeyShare.State.ACTIVE)
    return waits or not shares.exists()


def agree(
    decision: Decision,
    *,
    identity: PartyIdentity,
    gid: bytes,
    parties: Collection[str],
    restored: bool,
    unsigned: Collection[str] = (),
) -> None:
    """Store the operators' decision to go on although `parties` equivocate or the keystore was restored.

    It also accepts the receipts of `unsigned` parties (keygen ids). An earlier agreement about these shares keeps what
    it says about such parties and about a restore.
    """
    earlier = SharingOrder.objects.select_for_update().filter(identity=identity, gid=gid, kind=Kind.AGREE).first()
    before = earlier.about if earlier is not None else {}
    about = {
        "parties": sorted(parties),
        "restored": restored or before.get("restored", False),
        "unsigned": sorted({*unsigned, *before.get("unsigned", ())}),
    }
    SharingOrder.objects.update_or_create(
        identity=identity, gid=gid, kind=Kind.AGREE, defaults={"actor": decision.decided_by or "", "about": about}
    )


def agreed_unsigned(row: Reshare) -> set[str]:
    """Return the parties of an attempt's generation whose receipts operators have accepted without their vertex's."""
    orders = SharingOrder.objects.filter(identity=row.identity_id, gid=row.gid, kind=Kind.AGREE)
    return {party for order in orders for party in order.about.get("unsigned", ())}


def restore_agreement(view: View) -> SharingOrder | None:
    """Return the operators' agreement to a restore of this generation's record, if they have made one that is valid."""
    rows = SharingOrder.objects.filter(identity__public=view.me, gid=view.gid, kind=Kind.AGREE, about__restored=True)
    return rows.first() if view.ordered(OrderKind.AGREE) else None


def withdraw_agreement(*, identity: PartyIdentity, gid: bytes) -> None:
    """Delete the operator's agreement to go on. Call this after a new problem that the agreement does not cover."""
    SharingOrder.objects.filter(identity=identity, gid=gid, kind=Kind.AGREE).delete()


def withdraw_restore_agreement(identity: bytes, gid: bytes) -> None:
    """Withdraw the operator's agreement to an earlier restore of the keystore.

    Call this after another restore, so that an operator must agree again, also about the shares that followed.
    """
    followed = Reshare.objects.filter(identity__public=identity, gid=gid).values("new_share__gid")
    for row in SharingOrder.objects.filter(
        Q(gid=gid) | Q(gid__in=followed), identity__public=identity, kind=Kind.AGREE
    ):
        row.about["restored"] = False
        row.save(update_fields=["about"])


def order_deletion(*, identity: PartyIdentity, gid: bytes, actor: str, operation: Operation) -> None:
    """Order the deletion of a user's share. The order is valid while the API call that requested the deletion waits."""
    defaults = {"actor": actor, "about": {"operation": str(operation.id)}}
    SharingOrder.objects.update_or_create(identity=identity, gid=gid, kind=Kind.DELETE, defaults=defaults)
