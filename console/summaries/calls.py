"""Summaries of the decisions about a call of an API user or a peer.

Addresses, keys, amounts and messages are never shortened. Token amounts stay in smallest units unless the decimals are
confirmed and agree with the key's rules. A statement's `transaction` says "ETH" on every chain, so programs should read
its `effects`.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

from django.utils import timezone
from django.utils.html import format_html

from audit.names import uuids_in
from audit.peer_names import suspended_peers
from audit.risks import caution, danger
from console.pages.payments import load_vocabularies, signature_summary
from console.summaries.quorum_risks import party_warnings
from console.summaries.words import key_text, policies_text
from console.toolkit.wording.day_totals import RuledKey, totals_of_move
from console.toolkit.wording.labels import Change, Fact, all_quoted, facts
from console.toolkit.wording.parties import (
    change_of,
    keygen_ids,
    name_of,
    party_ids,
    party_label,
    quorum_change,
    quorum_text,
    vertex_label,
)
from console.toolkit.wording.summaries import Case, Summary
from keys.models import KeyShare
from reshare.orders.moves import own_facts
from reshare.status.risks import ROLES, Attendance, PartyChange, risks_of

_ABOUT_THE_QUORUM = ("reshare", "delete")


def load_calls(cases: Sequence[Case]) -> dict[str, Any]:
    """Return the vocabulary for each signature, and the key's quorum for other calls."""
    return {**load_vocabularies(cases), **_load_quorums(cases)}


def _load_quorums(cases: Sequence[Case]) -> dict[str, dict[str, Any]]:
    """Return the quorum of the key of each call whose summary needs it, and an open reshare's present policies."""
    wanted = [case for case in cases if case.statement.get("action") in _ABOUT_THE_QUORUM]
    keys = {case.subject: case.statement.get("key_id", "") for case in wanted}
    rows = KeyShare.objects.filter(id__in=uuids_in(keys.values())).values_list("id", "scheme", "threshold", "parties")
    quorums: dict[str, dict[str, Any]] = {
        str(key): {"scheme": scheme, "threshold": threshold, "parties": keygen_ids(parties)}
        for key, scheme, threshold, parties in rows
        if parties
    }
    if asked := [keys[case.subject] for case in wanted if case.is_open and case.statement["action"] == "reshare"]:
        suspended = suspended_peers()
        for share, present in own_facts(map(UUID, uuids_in(asked))).items():
            if str(share) in quorums:
                quorums[str(share)] |= {"policies": present["policies"], "suspended": suspended}
    return {subject: quorums[key] for subject, key in keys.items() if key in quorums}


def call_summary(case: Case) -> Summary:
    """Return the summary of a decision about a call. Each field of the request stays on the page."""
    statement = case.statement
    summary = _ACTIONS[statement["action"]](case)
    request = {
        name: value
        for name, value in statement["request"].items()
        if name not in summary.replaces and (name, value) != ("key_id", statement["key_id"])
    }
    caller: list[Fact] = [("API key", statement["api_key"])] if "api_key" in statement else []
    held: list[Fact] = [("held by the rule", statement["rule"])] if statement["rule"] else []
    signed: list[Fact] = [("request signed by", all_quoted(statement["signed_by"]))] if "signed_by" in statement else []
    return replace(
        summary,
        facts=[*summary.facts, *signed, *held, ("owner", statement["user"]), *facts(request, "request: ", case.names)],
        ids=[*summary.ids, *caller],
        replaces=[*summary.replaces, "action", "request", "rule", "user", "api_key", "peer", "asked_by", "signed_by"],
        asked_by=f"peer:{statement['peer']}" if "peer" in statement else statement.get("asked_by", ""),
        until=_open_until(statement),
    )


def _open_until(statement: Mapping[str, Any]) -> datetime | None:
    """Return the end of a call that still waits. After that, an approval serves a repeated call."""
    if "open_until" not in statement:
        return None
    end = datetime.fromisoformat(statement["open_until"].removesuffix(" UTC")).replace(tzinfo=UTC)
    return end if end > timezone.now() else None


def _sign(case: Case) -> Summary:
    return signature_summary(case, key_text(case))


def _refresh(case: Case) -> Summary:
    wish = format_html("refresh the shares of {}: no vertex leaves or joins", key_text(case))
    return Summary(wish, "The old shares are erased once their deletion is confirmed, which can't be undone.")


def _reshare(case: Case) -> Summary:
    request, names, loaded = case.statement["request"], case.names, case.loaded or {}
    new, threshold = request["keygen_ids"], request["new_threshold"]
    role = ROLES.get(request.get("role"), "stays")
    # The key with which a vertex joins has no old quorum. Its parties, once it has some, are the new ones.
    old = loaded.get("parties", []) if role != "joins" else []
    asked = PartyChange(old, loaded["threshold"] if old else 0, new, threshold)
    if old:
        change = change_of(old, new, (asked.old_threshold, threshold), names)
    else:
        change = format_html("the new quorum is {}", quorum_text(threshold, [name_of(party, names) for party in new]))
    risks = risks_of(asked, Attendance(loaded.get("suspended", ())), names, stored=new)
    warnings, policies = list(party_warnings(risks, role, names)), loaded.get("policies") if case.is_open else None
    if policies == [] and role != "leaves":
        warnings.append(caution("No rule limits what is signed with this key.", "Attach a policy afterwards."))
    return Summary(
        format_html("change the quorum of {}: {}", key_text(case), change),
        "Once a share has been sent, it can't be taken back.",
        warnings,
        [("policies", policies_text(policies))] if policies else [],
        changes=_reshare_changes(asked, RuledKey(loaded["scheme"], policies or []), names) if old else (),
        ids=party_ids([*old, *new], names),
        replaces=["keygen_ids", "new_threshold", "role"],
    )


def _reshare_changes(asked: PartyChange, key: RuledKey, names: Mapping[str, str]) -> Iterator[Change]:
    old, old_threshold, new, new_threshold, _ = asked
    yield quorum_change(old, new, (old_threshold, new_threshold), names)
    that_day = len({*old, *new}), min(old_threshold, new_threshold)
    before, afterwards = (len(old), old_threshold), (len(new), new_threshold)
    yield from totals_of_move(key.policies, keys=[key], before=before, that_day=that_day, afterwards=afterwards)


def _export(case: Case) -> Summary:
    party = case.statement["request"]["export_to"]
    wish = format_html("export the whole private key of {} to {}", key_text(case), vertex_label(case.names.get(party)))
    final = "This can't be undone: the recipient can then sign alone."
    shown: list[Fact] = [("recipient", party_label(party, case.names))]
    return Summary(wish, final, facts=shown, ids=party_ids([party], case.names), replaces=["export_to"])


def _backup(case: Case) -> Summary:
    wish = format_html("make a backup of this vertex's share of {}", key_text(case))
    return Summary(wish, "This can't be undone: the copy leaves this vertex.")


def _delete(case: Case) -> Summary:
    wish = format_html("delete this vertex's share of {}", key_text(case))
    final = "An erased share can't be recovered."
    if case.loaded is None:
        return Summary(wish, final)
    threshold, parties = case.loaded["threshold"], case.loaded["parties"]
    text = "The key needs all of its shares. Without this one it can never sign again."
    lost = [danger(text, "Approve only if it holds no funds and will never receive any.")]
    shown: list[Fact] = [("quorum", quorum_text(threshold, [case.names.get(party) for party in parties]))]
    return Summary(wish, final, lost if threshold == len(parties) else [], shown, party_ids(parties, case.names))


_ACTIONS = {
    "sign": _sign,
    "refresh": _refresh,
    "reshare": _reshare,
    "export": _export,
    "backup": _backup,
    "delete": _delete,
}
