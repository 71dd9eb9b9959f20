"""Sentences that describe events to people. `SENTENCES` has one for each action.

In a sentence, `{actor}` and `{subject}` stand for the event's actor and subject. `{whole_subject}` is never shortened.
All other names in braces stand for values in the event's `data`.
"""

import re
from collections.abc import Iterable, Mapping
from string import Formatter
from typing import Any

from django.conf import settings
from django.utils.html import format_html
from django.utils.safestring import SafeString

from audit import reshare_events
from audit.models import Event
from audit.names import TypedName, former_names, names_of, uuids_in
from audit.peer_names import FIELD, as_keygen_id, parties_in, with_peers
from audit.services.decisions import DECISION_KINDS
from console.toolkit.wording.effects import html
from console.toolkit.wording.labels import all_quoted, begins_with_own_word, named, short, typed_text, whole
from console.toolkit.wording.parties import change_of, quorum_text
from keys.address_book.vocabulary import Vocabulary, vocabularies
from keys.address_book.wording import Wording
from keys.effects import effects_in

_REQUESTED = {
    "keygen": "{actor} asked to generate {subject}, {threshold} of {parties}",
    "import": "{actor} asked to import {subject}",
    "sign": "{actor} asked for a signature with {subject}",
    "export": "{actor} asked to export the whole key {subject}",
    "kit": "This vertex started making a recovery kit of {subject} for {actor}",
    "reshare": "{actor} asked to give {subject} a new quorum",
}
_FAILED = {
    "keygen": "{subject} was not generated: {message}",
    "import": "{subject} was not imported: {message}",
    "sign": "A signature with {subject} failed",
    "export": "{subject} was not exported: {message}",
    "kit": "An attempt to make a recovery kit of {subject} failed: {message}",
    "reshare": "New shares of {subject} could not be made: {message}",
}
SENTENCES: dict[str, str] = {
    **reshare_events.SENTENCES,
    **{f"{kind}.requested": text for kind, text in _REQUESTED.items()},
    **{f"{kind}.failed": text for kind, text in _FAILED.items()},
    "reshare.failed": "New shares could not be made: {subject}",
    "address.named": "{actor} gave the name “{name}” to the address {whole_subject}",
    "address.removed": "{actor} removed the name “{name}” of the address {whole_subject}",
    "api_key.created": "{actor} created the API key {api_key} for {subject}",
    "api_key.revoked": "{actor} revoked the API key {subject}",
    # Nothing records `approval.*` any more, but stored events have these types.
    "approval.approved": "{actor} approved a call ({action}) with {subject}",
    "approval.asked": "{actor} requested approval for a call ({action}) with {subject}",
    "approval.denied": "{actor} rejected a call ({action}) with {subject}",
    "approval.used": "{actor} made the approved call ({action}) with {subject}",
    "audit.cut": (
        "The event log is missing events that this vertex has shared with others: the database was restored or "
        "truncated"
    ),
    "database.restored": "The database was restored, and some changes were lost",
    "audit.head_conflict": "The event log of {subject} contradicts what that holder signed before",
    "audit.log_replaced": "{subject} reports that it was restored at another vertex, and now has a different event log",
    "audit.sealed": "{actor} archived events {first} to {last} of this log to a file",
    "authority.refused": "{actor} is not allowed to call {call}: {reason}",
    "custodian.enrolled": "{actor} enrolled the custodian {subject}, with the fingerprint {fingerprint}",
    "custodian.removed": "{actor} removed the custodian {subject}",
    "decision.asked": "{actor} asked the operators to decide: “{kind}”, {subject}",
    "decision.passkey_refused": "The passkey of {actor} did not confirm a decision about {subject}",
    "decision.password_refused": "{actor} entered the wrong password for a decision about {subject}",
    "decision.proposed": "{actor} proposed: “{kind}”, {subject}",
    "decision.rejected": "{actor} rejected: “{kind}”, {subject}",
    "decision.taken": "{actor} approved: “{kind}”, {subject}",
    "decision.used": "{actor} made the call that the operators had approved: “{kind}”, {subject}",
    "erasure.memory_cleared": "Erased secrets are gone from the memory of the workers (erasures: {erasures})",
    "erasure.memory_uncleared": "A worker that may still hold erased secrets has reconnected (erasures: {erasures})",
    "erasure.root_key_rotated": "The previous root key was destroyed in the TPM (erasures: {erasures})",
    "export.done": "The whole key {subject} was exported",
    "identity.destroyed": "{actor} permanently removed this vertex from the key {subject}",
    "key.created": "{actor} created the key {subject}",
    "key.expired": "The key {subject} was deleted, because nobody had used it",
    "key.exported": "This vertex sent its share of {subject} for an export of the whole key",
    "key.owner_changed": "{actor} gave {subject} to the API user {user}",
    "key.renamed": "{actor} renamed the key “{before}” to “{name}”",
    "keystore.rotated": "The keystore has a new master key",
    "keystore.tpm_disabled": "The keystore no longer uses a root key in a TPM",
    "keystore.tpm_enabled": "The keystore now uses a root key in a TPM",
    "kit.downloaded": "{actor} downloaded a recovery kit of {subject}",
    "kit.released": "This vertex sent its part of a recovery kit of {subject}",
    "kit.stored": "This vertex verified and stored a recovery kit of {subject}",
    "move.continued": "{actor} continued {subject} from this vertex",
    "move.paused": "{actor} paused {subject}",
    "node.created": "This vertex's identity was created",
    "node.renewed": "This vertex switched to a new card, with the fingerprint {digits}",
    "renewal.ended": "The renewal of this vertex's identity is finished",
    "renewal.prepared": "{actor} had a new card prepared for this vertex",
    "operation.cancelled": "{actor} cancelled the signing call {subject}",
    "operator.disabled": "{actor} disabled {subject}",
    "operator.emergency_login": "{actor} signed in from {address} with the emergency account",
    "operator.ensured": "{actor} created or changed {subject}",
    "operator.logged_in": "{actor} signed in from {address}",
    "operator.logged_out": "{actor} signed out",
    "letter.refused": "This vertex refused {refused} messages in the name of the peer {subject} ({reason})",
    "operator.login_failed": "Signing in as {subject} failed {refused} times, last from {address}",
    "operator.password_changed": "{actor} has a new password",
    "operator.session_ended": "{actor} ended a console session of {subject}",
    "operator_token.created": "{actor} created the API token {api_key} for {subject}",
    "pair.banned": "This vertex no longer signs with {peer} under {subject}, because a check failed",
    "party.downgraded": "{subject} downgraded from the corrected multiplication protocol to the old one",
    "party.named": "{actor} named a holder of a key “{name}”",
    "passkey.registered": "{subject} added the passkey “{name}”",
    "passkey.removed": "{actor} removed the passkey “{name}” of {subject}",
    "peer.accepted": "{actor} accepted the card of the peer {subject}, with the fingerprint {digits}",
    "peer.unfinished": "The peer {subject} started several signatures here and did not finish them",
    "peer.removed": "{actor} removed the peer {subject}",
    "peer.limited": "{actor} limited the peer {subject} to exchanging receipts",
    "peer.relay_revoked": "{actor} stated that {subject} has no access to this vertex's relays",
    "peer.resumed": "{actor} resumed the peer {subject}",
    "peer.suspended": "{actor} suspended the peer {subject}",
    "plan.asked": "{actor} made a request to all vertices: {subject}",
    "plan.cancelled": "{actor} cancelled {subject}",
    "plan.ended": "This vertex ended {subject}: {done} with new shares, {left_out} left out",
    "plan.refused": "This vertex refused {refused} messages from {actor} about new keys or quorums ({cause})",
    "policy.callers_replaced": ("{actor} approved a reshare, which changed who may ask for signatures with {subject}"),
    "policy.attached": "{actor} gave {subject} the policy {policy}",
    "policy.caller_removed": "{actor} removed the peer “{name}” from the policy {subject}",
    "policy.created": "{actor} created the policy {subject}",
    "policy.deleted": "{actor} deleted the policy “{name}”",
    "policy.denied": "The rule “{rule}” refused a call ({action}) by {actor} with {subject}",
    "policy.detached": "{actor} detached the policy from {subject}",
    "policy.grants_removed": "{actor} removed all permissions from the policy {subject}",
    "policy.of_user": "{actor} changed the default policy of {subject} to {policy}",
    "policy.rule_added": "{actor} added the rule {rule} to the policy {subject}",
    "policy.rule_removed": "{actor} removed the rule {rule} from the policy {subject}",
    "policy.schedule_set": "{actor} changed the refresh schedule of the policy {subject} (days: {refresh_every_days})",
    "refresh.skipped": "This vertex skipped the scheduled refresh of {subject}: {reason}",
    "kit.recorded": "This vertex has recorded a recovery kit of {subject}, for {threshold} of {custodians} custodians",
    "kit.drilled": "{actor} added the drill of custodian {number} for a recovery kit of {subject}",
    "holding.declared": "This vertex has recorded a copy of {subject} at {party} ({what})",
    "holding.disputed": "The vertex of {party} disputes a statement about its share or copy of {subject} ({what})",
    "holding.stolen": "{actor} recorded that the share of {party} in {subject} was stolen",
    "holding.destroyed": "{party} declared that its copy or unused share of {subject} is destroyed ({what})",
    "receipts.conflict": "A holder signed conflicting receipts in {subject}",
    "receipts.received": "{actor} added {new} new receipts from other holders for {subject}",
    "receipts.refused": "{actor} submitted invalid receipts for {subject}: {error}",
    "rule.added": "{actor} created the rule {subject}",
    "rule.deleted": "{actor} deleted the rule “{name}”",
    "secret.changed": "The secret {setting} was {change} on the host",
    "settings.changed": "The host's settings for this vertex have changed",
    "share.active": "{subject} was generated and can sign",
    "share.deletion_asked": "{actor} asked to delete the share of {subject}",
    "share.exported": "{actor} got a backup of the share of {subject} ({export_type})",
    "holder.share_missing": "{holder} reported that its share of {subject} is missing",
    "holder.share_found": "{holder} reported that it has its share of {subject} again",
    "share.found": "The keystore has the share of {subject} again, which stays suspended until operators decide",
    "share.key_missing": "The keystore no longer has the share of {subject}",
    "share.key_returned": "A data key of the erased share of {subject} is back in the keystore, and is destroyed now",
    "share.not_restored": "The keystore has a share that could not be restored to the database: {subject}",
    "share.quarantined": "The share of {subject} is stored and waiting for the other holders",
    "share.restored": "{actor} restored the share of {subject} from a backup",
    "share.row_restored": "The database record for the share of {subject} was recreated from the keystore",
    "share.suspended": "The share of {subject} is suspended, because the keystore was restored from an older copy",
    "share.suspension_lifted": "The share of {subject} is no longer suspended",
    "siem.removed": "The SIEM was removed from the host's settings after receiving events up to number {sent_until}",
    "sign.done": "Signed with {subject}",
    "sign.released": "This vertex sent its part of a signature with {subject}",
    "standing_approval.created": "{actor} approved {keys_a_day} new keys a day for the peer {subject}",
    "standing_approval.ended": "{actor} ended a standing approval for the peer {subject}",
    "standing_approval.used": "{actor} used a standing approval in {subject}",
    "user.created": "{actor} created the API user {subject}",
    "user.deleted": "{actor} deleted the API user “{name}”",
    "user.retired": "{actor} retired the API user “{name}”",
    "vertex.started": "{actor} started this vertex again",
    "vertex.stopped": "{actor} stopped this vertex",
    "webhook.created": "{actor} created a webhook to {url}",
    "webhook.deleted": "{actor} deleted the webhook to {url}",
    "webhook.disabled": "The webhook to {url} was disabled, because it returned HTTP 410 or its creator lost access",
    "webhook.retried": "{actor} retried a webhook message",
}
# The field that an event may lack, and the words that it adds.
_ABOUT_API_KEYS = {
    "user.created": ("api_key", " with the API key {api_key}"),
    "api_key.revoked": ("owner", " of {owner}"),
}
_DENIED_BY_NO_RULE = "This vertex refused a call ({action}) by {actor} with {subject}: {reason}"
_ABSENT_AT_HOLDER = "{holder} reported that its old share was missing in {subject}, so it may still exist"
_ABSENT_HERE = "This vertex had to destroy a share, but its data key was missing, so it may still exist: {subject}"
_KITS_ENDED = "This vertex ended {subject}: {done} with a kit, {left_out} left out"
_ERASURE_CAUSES = {
    "outvoted": ". It had voted against, and was outvoted",
    "ordered": ". It had voted against, but its operators then ordered the erasure",
    "followed": ". It had not voted, but enough other holders had confirmed",
}
# Steps that explain a vote better than the sentence of its receipt does.
_VOTING_STEPS = ("confirm_gone", "abort", "abort_following", "abort_failed", "abort_late")
_EXPLAINED = ("decision.proposed", "decision.taken", "decision.rejected", "deletion.", "plan.asked")  # show a reason
_TAG = re.compile("<[^>]*>")
_WAITS = "The rule “{rule}” required approval for a call ({action}) by {actor} with {subject}"
_WAITS_BY_NO_RULE = "This vertex required approval for a call ({action}) by {actor} with {subject}"


def ids_of(event: Event) -> set[str]:
    """Return all texts in an event that could be ids, so that their names can be looked up."""
    texts = (value for value in event.data.values() if isinstance(value, str))
    return {event.subject, event.actor, *texts, *parties_in(event.subject, event.data), *_removal(event).values()}


def _removal(event: Event) -> dict[str, str]:
    """Return the ids of the `policy` and the `rule` if an event is about the decision to remove a rule."""
    if not event.action.startswith("decision.") or len(ids := uuids_in(event.subject.split(":"))) != 2:
        return {}
    return {"policy": ids[0], "rule": ids[1]}


def names_for(events: Iterable[Event]) -> dict[str, str]:
    """Return the names of everything that these events mention."""
    ids = {identifier for event in events for identifier in ids_of(event)}
    names = names_of(ids)
    return former_names(ids - names.keys()) | names


def vocabularies_for(events: Iterable[Event]) -> Mapping[str, Vocabulary]:
    """Return the vocabulary for the effects in these events, by the events' subjects."""
    listed = list(events)
    senders = [(event.subject, sender) for event in listed if (sender := _sender(event))]
    return vocabularies(((event.subject, effects_in(event.data)) for event in listed), senders)


def sentence(event: Event, names: Mapping[str, str], known: Mapping[str, Vocabulary] | None = None) -> SafeString:
    """Return an event as a sentence in HTML. `names` is the result of `names_for`, `known` of `vocabularies_for`."""
    action = reshare_events.present_type(event.action, event.data)
    if action in reshare_events.RECEIPTS and event.data.get("step") in _VOTING_STEPS:
        action = f"reshare.{event.data['step']}"
    text = SENTENCES.get(action, f"{{actor}}: {event.action.replace('_', ' ')}, {{subject}}")
    if event.action == "policy.denied" and event.data.get("rule") is None:
        text = _DENIED_BY_NO_RULE
    if event.action == "policy.denied" and event.data.get("waits"):
        text = _WAITS if event.data.get("rule") is not None else _WAITS_BY_NO_RULE
    if event.action.startswith("decision.") and "key_id" in event.data:  # the subject is only the call's hash
        text = text.replace("{subject}", "a call ({action}) with {key_id}")
    if removal := _removal(event):
        text = text.replace("{subject}", "the rule {rule} of the policy {policy}")
    if event.action in _ABOUT_API_KEYS and event.data.get(_ABOUT_API_KEYS[event.action][0]):
        text += _ABOUT_API_KEYS[event.action][1]
    if event.action == "plan.ended" and event.data.get("kits"):
        text = _KITS_ENDED
    if event.data.get("key_absent"):
        text = _ABSENT_AT_HOLDER if event.action == "holder.erased" else _ABSENT_HERE
    if event.action == "erasure.memory_cleared":
        text += ". This is only reported, not checked" if event.data.get("only_reported") else ""
        text += ". After importing or exporting a private key, restart web to clear its memory too"
    values: dict[str, Any] = {**event.data, **removal, "subject": event.subject}
    fields = {field for _, field, _, _ in Formatter().parse(text) if field}
    peers = _peers_in(event, names)
    texts = {field: value for field in fields if isinstance(value := values.get(field), str)}
    in_sentence = parties_in("", texts)
    names = {
        **names,
        **{identifier: peers[party] for identifier in texts.values() if (party := as_keygen_id(identifier)) in peers},
    }
    if "message" in texts:
        values["message"] = with_peers(texts["message"], peers)
    shown = {field: _shown(field, values.get(field), names) for field in fields}
    others = ", ".join(sorted({name for party, name in peers.items() if party not in in_sentence}))
    shown["whole_subject"] = whole(event.subject)
    if event.action == "holder.erased" and not event.data.get("key_absent"):
        text += ". That was a restored copy, not the original" if event.data["restored_copy"] else ""
        text += _ERASURE_CAUSES.get(event.data["cause"], "")
    if "old_quorum" in event.data and event.action.startswith("reshare."):
        text, shown["quorums"], others = f"{text}: {{quorums}}", _quorums(event.data, {**names, **peers}), ""
    if event.action == "sign.released" and "signed_by" in event.data:
        text, shown["signed_by"] = f"{text}, on a request signed by {{signed_by}}", all_quoted(event.data["signed_by"])
    if effects := effects_in(event.data):
        wording = Wording(effects, (known or vocabularies_for([event]))[event.subject], sender=_sender(event))
        text, shown["effects"] = f"{text}. The request: {{effects}}", html(wording.phrase())
    text += " (concerns {other_peers})" if others else ""
    if event.action.startswith(_EXPLAINED) and event.actor != "system" and event.data.get("reason"):
        text, shown["given"] = f"{text}. Reason: “{{given}}”", typed_text(str(event.data["reason"]))
    whole_text = format_html(text, **shown | {"actor": actor_name(event.actor, names), "other_peers": others})
    has_capital = not text.startswith("{holder}") and begins_with_own_word(_TAG.sub("", whole_text))
    capital = " vx-capital" if has_capital else ""
    return format_html('<span class="vx-sentence{}">{}</span>', capital, whole_text)


def _quorums(data: Mapping[str, Any], names: Mapping[str, str]) -> SafeString:
    old, new = data["old_quorum"], data["new_quorum"]
    change = change_of(old["parties"], new["parties"], (old["threshold"], new["threshold"]), names)
    quorums = (quorum_text(quorum["threshold"], list(map(names.get, quorum["parties"]))) for quorum in (old, new))
    return format_html("{} (from {} to {})", change, *quorums)


def _sender(event: Event) -> str:
    """Return the address that would sign an event's effects, or empty text."""
    return str(event.data.get("sender", "")) if event.data.get("effects") else ""


def _peers_in(event: Event, names: Mapping[str, str]) -> dict[str, str]:
    """Return the peers of an event's parties by keygen id: those that the event has recorded, else the present ones."""
    known = {**names, **event.data.get(FIELD, {})}
    found = {party: known[party] for party in parties_in(event.subject, event.data) if party in known}
    return {
        identifier: name
        for identifier, name in found.items()
        if not isinstance(name, TypedName) and name != settings.VERTEX_NAME
    }


def actor_name(actor: str | None, names: Mapping[str, str]) -> SafeString | str:
    """Return a readable name for an actor of the event log, such as ``operator:alice``. Return a dash for None."""
    if not actor:
        return "–"
    kind, _, who = actor.partition(":")
    if kind == "user":
        return names.get(who) or short(who)
    if kind == "peer":
        return format_html('the peer <b class="vx-name">{}</b>', who)
    return {"admin": "The admin token", "system": "This vertex"}.get(kind) or who


def _shown(field: str, value: Any, names: Mapping[str, str]) -> SafeString | str:
    if field == "kind" and value in DECISION_KINDS:
        return DECISION_KINDS[value].title
    if isinstance(value, list):
        return ", ".join(str(item).replace("_", " ") for item in value) or "none"
    if field in ("subject", "owner") and str(value).startswith("operator:"):
        return actor_name(str(value), names)
    if value is None or value == "":
        return "none"
    return named(str(value), names)
