"""The warnings at the top of a key's page that come from this vertex, its peers and its payments."""

from collections.abc import Collection, Iterator

import msgspec
from django.urls import reverse
from django.utils.html import format_html

from audit.holdings import disputed
from audit.names import RemovedName
from audit.risks import Risk, caution, danger, note
from console.toolkit.status.trouble import Trouble
from console.toolkit.wording.labels import bold, counted, joined
from console.toolkit.wording.parties import vertex_labels
from keys.models import KeyShare, Stop
from peers.alarms import UNFINISHED
from peers.models import Peer, PlannedKey
from peers.plans.causes import PlanRefusal
from peers.plans.content import RESHARE_KINDS
from reshare.models import Reshare
from vertex.error_codes import ErrorCode
from wallets.ethereum.payments.states import unmined
from wallets.models import Account


def link(url: str, text: str) -> str:
    """Return advice that leads to a page or a tab."""
    return format_html('<a class="vx-link" href="{}">{}</a>.', url, text)


def operating_warnings(share: KeyShare, holders: Collection[str]) -> Iterator[Risk]:
    """Yield what hinders a key at this vertex, at its verified `holders`, or on a chain."""
    if Stop.objects.exists():
        advice = link(reverse("admin:keys_stop_changelist"), "See why")
        yield caution("This vertex is stopped, so it can't sign.", advice)
    if disputed().filter(key_id=share.identity_id).exists():
        yield danger("Somebody has read a backup of this key.", link("#ledger", "Remove its holder from the quorum"))
    trouble = Trouble.read()
    if trouble.failures:
        text = f"{trouble.failed} at this vertex in the last hour, perhaps with this key."
        yield note(text, link(reverse("admin:index"), "See why"))
    for peer in Peer.objects.select_related("activity").filter(name__in=holders).order_by("name"):
        advice = link(reverse("admin:peers_peer_change", args=[peer.pk]), f"Look at {peer.name}")
        if peer.activity.leaves_unfinished:
            yield danger(format_html("The holder {} {}.", bold(peer.name), UNFINISHED), advice)
        if peer.suspended_at is not None:
            yield caution(format_html("The holder {} is suspended here.", bold(peer.name)), advice)
        elif any(late.how == "missing" for late in trouble.of_peer(peer.name).late):
            yield caution(format_html("The holder {} failed to respond within the last hour.", bold(peer.name)), advice)
    if refusal := _refusal_until_upgrade(share):
        advice = "Tell that company's operators. No reshare or refresh with it can succeed until then."
        yield caution(format_html("The last reshare or refresh was refused: {}.", refusal), advice)
    for reshare_id in (
        Reshare.objects.filter(identity=share.identity_id).exclude(alarms=[]).values_list("id", flat=True)
    ):
        advice = link(reverse("admin:reshare_reshare_change", args=[reshare_id]), "See what it needs")
        yield danger("A reshare or refresh of this key has an alarm.", advice)
    senders = Account.objects.filter(user=share.user_id, public_key=share.public_key or b"").values_list(
        "address", flat=True
    )
    if stuck := [status for status in unmined(list(senders)) if status.state == "stuck"]:
        yield caution(
            f"Stuck: {counted(len(stuck), 'payment')}.", link(reverse("unmined_payments"), "Speed up or cancel")
        )


def removed_holders(share: KeyShare, names: Collection[str]) -> Iterator[Risk]:
    """Yield the warning about the holders of a key in use that are peers no more. `names` has each party's."""
    if not (removed := [name for name in names if isinstance(name, RemovedName)]):
        return
    text = format_html("This vertex can't reach {}, which still holds a share.", joined(vertex_labels(removed)))
    if len(names) - len(removed) < (share.threshold or 0):
        advice = "Accept its card again, or sign and reshare in rooms."
        yield danger(format_html("{} Too few other holders are left to sign.", text), advice)
    else:
        yield danger(text, "Change the quorum, and mark that holder as absent.")


def _refusal_until_upgrade(share: KeyShare) -> str:
    """Return the error of the share's last reshare or refresh, if it says who must upgrade. Otherwise return ""."""
    attempt = (
        Reshare.objects.filter(old_share=share).order_by("created_at").values("created_at", "session__error").last()
    )
    planned = PlannedKey.objects.filter(share=share, plan__kind__in=RESHARE_KINDS)
    if attempt is not None:
        planned = planned.filter(plan__created_at__gt=attempt["created_at"])
    if (last := planned.order_by("plan__created_at").values("refusal").last()) is not None:
        refusal = msgspec.convert(last["refusal"], PlanRefusal | None)
        return refusal.reason if refusal and refusal.err_code == ErrorCode.UPGRADE_REQUIRED else ""
    error = attempt["session__error"] if attempt is not None else None
    return error["err_msg"] if error and error.get("err_code") == ErrorCode.UPGRADE_REQUIRED else ""
