"""The recovery kits in the facts about a move, and the risks that they have for a new quorum.

A key's facts have `kits` only if it has some: the certificates (hex), by their kits' ids. One kit stands for all
with the same terms.

A program that requests a move at a joining vertex must pass the old vertices' `facts.kits` as `kits`, and
`facts.restored` as `restored`. A vertex that joins in a room without a move needs each kit's id in `kits`.

Only a move can accept these risks, because a reshare in a room may run without operators. The acceptance has its own
field, since programs already send `exports_destroyed`.
"""

from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from audit import peer_names
from audit.risks import Risk, danger, note
from keys.models import KeyShare
from keys.shares.kits import encodings_of
from mpc.errors import Malformed
from mpc.identity import decode_keygen_id, encode_keygen_id
from mpc.kit.header import OUTSIDE, Certificate, Header, certified, fewest_owners
from mpc.wire import decode
from reshare.models import Move, MovedKey
from reshare.orders.attempt_orders import is_being_superseded
from vertex.errors import ApiError
from vertex.kits.custodians import fingerprint

Facts = Mapping[str, Any]
NAMED_BY_DEALERS = "dealers_kits"  # in the facts of a key whose attempt has failed for an unseen kit


class KitRisk(NamedTuple):
    """A kit under a new quorum. `parties` may lack those that join, because they own no custodian's key."""

    header: Header
    parties: Collection[bytes]
    threshold: int

    def risks(self) -> Iterator[str]:
        """Yield the ways in which the kit needs less than the new quorum."""
        header = self.header
        left, outside = (
            header.owned_by_leavers(self.parties),
            sum(1 for custodian in header.custodians if custodian.owner == OUTSIDE),
        )
        if left >= header.threshold:
            yield "Former and departing holders can recover the key alone."
        elif left and left + outside >= header.threshold:
            yield "Former and departing holders can recover the key together with outside custodians."
        if (
            fewest := fewest_owners(header.threshold, [custodian.owner for custodian in header.custodians])
        ) < self.threshold:
            owners = "One company" if fewest == 1 else f"{fewest} companies"
            yield f"{owners} can recover the key, although signing takes {self.threshold}."

    def warning(self) -> Risk:
        """Return the warning for approvers. It names no kit, so that those of many keys can be counted."""
        header = self.header
        stands = f"A recovery kit exists: {header.threshold} of {len(header.custodians)} custodians can recover the key"
        owned = f"Former and departing holders own {header.owned_by_leavers(self.parties)} of the custodians' keys."
        text = f"{stands}, and new shares don't revoke that. {owned}"
        if risks := list(self.risks()):
            return danger(
                " ".join([text, *risks]), "Unless you trust them with the funds, move the funds to a new key."
            )
        return note(text, "Check that you still trust its custodians.")


def header_in(certificate: str) -> Header:
    """Return the header of a verified certificate (hex)."""
    return decode(Certificate, bytes.fromhex(certificate)).header


def distinct(kits: Mapping[str, str], known: Iterable[str] = ()) -> dict[str, str]:
    """Return one of a key's kits for each of their terms. Leave out the terms of the `known` certificates."""
    seen, found = {header_in(certificate).terms for certificate in known}, {}
    for kit_id, certificate in sorted(kits.items()):
        if (terms := header_in(certificate).terms) not in seen:
            seen.add(terms)
            found[kit_id] = certificate
    return found


def verified_kits(certificates: Iterable[bytes], public_key: str) -> dict[str, str]:
    """Return the `kits` of a key's facts. Raise ApiError unless each certificate is valid, and of this key."""
    try:
        headers = {certificate: certified(certificate) for certificate in certificates}
    except Malformed as error:
        raise ApiError("bad_request_params", f"kits: a certificate is invalid ({error})") from error
    if any(header.public_key not in encodings_of(public_key) for header in headers.values()):
        raise ApiError("bad_request_params", "kits: a certificate belongs to another key")
    return {header.id.hex(): certificate.hex() for certificate, header in headers.items()}


def kit_facts(kits: Mapping[str, str], *, restored: bool) -> dict[str, Any]:
    """Return a key's facts about kits. `restored`: an old party's share is from a backup, which records no kit."""
    return {name: value for name, value in (("kits", distinct(kits)), ("restored", restored)) if value}


def risks(kits: Mapping[str, str], quorum: Facts) -> list[KitRisk]:
    """Return these kits under a new quorum, which has `threshold`, and keygen ids as `parties`."""
    certificates = [certificate for _, certificate in sorted(kits.items())]
    return _under_quorum(certificates, set(map(decode_keygen_id, quorum["parties"])), quorum["threshold"])


def _under_quorum(certificates: Iterable[str], parties: set[bytes], threshold: int) -> list[KitRisk]:
    """Return these kits under a quorum. A vertex that has replaced its party has not left, nor have its custodians."""
    headers = list(map(header_in, certificates))
    former = {party for header in headers for party in header.parties} - parties
    holders = peer_names.holders_of([party.hex() for party in parties | former]) if former else {}
    staying = {holders[party.hex()] for party in parties if party.hex() in holders}
    replaced = {party for party in former if party.hex() in holders and holders[party.hex()] in staying}
    return [KitRisk(header, parties | replaced, threshold) for header in headers]


def risks_in(facts: Facts) -> set[tuple[Hashable, str]]:
    """Return each risk that the approval of a key's move accepts, with its kit's terms."""
    return _risks(risks(facts.get("kits", {}), facts["new"]))


def _risks(kits: Iterable[KitRisk]) -> set[tuple[Hashable, str]]:
    return {(kit.header.terms, risk) for kit in kits for risk in kit.risks()}


def kit_lines(facts: Facts) -> Iterator[str]:
    """Yield each kit of a key in words, with its custodians and their declared owners."""
    for kit_id, certificate in sorted(facts.get("kits", {}).items()):
        header, names = header_in(certificate), facts["old"]["parties"]
        owners = {party: names.get(encode_keygen_id(party), "a former party") for party in header.parties}
        owners[OUTSIDE] = "outside"
        custodians = ", ".join(
            f"{fingerprint(custodian.key)} ({owners[custodian.owner]})" for custodian in header.custodians
        )
        yield f"{facts['name']}, kit {kit_id[:12]}: {header.threshold} of {custodians}"


def refuse_risks(share: KeyShare, certificates: Iterable[str], parties: Sequence[str], threshold: int) -> None:
    """Raise ApiError if a reshare that belongs to no move has a risk. `parties` are the new identities (hex).

    No move can be asked for while a reshare hangs. So its repair may have the risks that its own move has accepted.
    It may also just leave out holders, because those whose shares are gone can't stay.
    """
    if keeps_quorum(share, parties, threshold):
        return
    risks = _risks(_under_quorum(certificates, set(map(bytes.fromhex, parties)), threshold))
    if risks:
        hanging = MovedKey.objects.filter(
            move__state=Move.State.APPROVED, attempts__old_share=share, attempts__ended_at=None
        )
        risks = risks.difference(*map(risks_in, hanging.values_list("facts", flat=True)))
    if not risks:
        return
    advice = "Request a quorum change (POST /moves) so that operators can accept this risk"
    if share.parties and (not share.can_deal or is_being_superseded(share)):
        if set(parties) < set(share.parties) and threshold == share.threshold:
            return
        advice = "First supersede the unfinished reshare with one that only leaves out holders"
    risk = min(text for _, text in risks)
    raise ApiError("reshare_conflict", f"this key has a recovery kit. {risk} {advice}, or move the funds to a new key")


def keeps_quorum(share: KeyShare, parties: Sequence[str], threshold: int) -> bool:
    """Return whether a reshare to these identities (hex) is a refresh."""
    return (sorted(parties), threshold) == (sorted(share.parties), share.threshold)
