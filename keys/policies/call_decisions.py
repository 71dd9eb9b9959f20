"""The kinds of decisions about calls, with the facts that operators read."""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from keys.models import ApiKey, KeyShare
from keys.policies.approval_life import is_in_force
from keys.policies.as_approval import call_facts
from keys.policies.statements import statement_of
from keys.shares.generations import present_share
from vertex.errors import ApiError


class Futile(ApiError):
    """The error for a decision about a call that can no longer succeed."""


def is_futile(share: KeyShare, action: str) -> bool:
    """Return whether a call about this share can no longer succeed. A signature goes on with the key's next share."""
    if share.state in KeyShare.ENDED and action == "sign":
        share = present_share(share.identity_id)
    return share.state in KeyShare.ENDED


class _Call(DecisionKind):
    """The decision of operators about one call. After the approval, the API user repeats the call."""

    is_used_by_a_call = True

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        keys = KeyShare.objects.select_for_update(of=("self",), no_key=True).select_related("user__owner")
        share = keys.filter(id=UUID(arguments["key_id"])).first() if "key_id" in arguments else None
        if share is None:
            raise ApiError("already_voted", "no request is waiting for this decision")
        if is_futile(share, arguments["action"]):
            raise Futile("already_voted", "this request can no longer succeed, because this vertex's share was erased")
        involved = audit.owner_actors(share.user.owner_name)
        if "asked_by" in arguments:
            involved |= {arguments["asked_by"]}
        if self.people == 1:
            # An operator who has seen an API key of this user can't approve the call, because the operator may have
            # sent the call with that key. This also holds for a revoked API key, because the operator may have created
            # another one with it.
            involved |= set(ApiKey.objects.filter(user=share.user).values_list("issued_to", flat=True))
        return Question(statement_of(share, arguments), user_id=share.user_id, involved=involved)

    def event_data(self, decision: Decision) -> dict[str, Any]:
        return call_facts(decision)


class PassCall(_Call):
    """The decision of one operator that the rule `operator_approval` requires for a call."""

    name = "call"
    title = "Approve this call"
    meaning = (
        "Check the request against your own records first. If you approve, the requesting program can perform it "
        "once. If you reject it, identical requests are refused for a while."
    )
    meaning_while_open = (
        "Check the request against your own records first. It is signed as soon as it has enough approvals. If you "
        "reject it, identical requests are refused for a while."
    )
    done = "The call is approved."
    people = 1


class ExportKey(_Call):
    name = "export"
    title = "Export the whole key"
    meaning = (
        "One holder receives the private key. The key is then no longer protected by a quorum, and this vertex never "
        "signs with it again."
    )
    done = "The key may be exported."


class BackUpShare(_Call):
    name = "backup"
    title = "Make a backup of this share"
    meaning = (
        "Erasing the share does not erase its backup. Backups from a threshold of holders add up to the whole private "
        "key."
    )
    done = "The backup is approved."


class ReshareKey(_Call):
    """The decision that this vertex may deal a share to a new quorum. One operator can revoke it until it is used."""

    name = "reshare"
    title = "Change this key's quorum"
    meaning = (
        "The key's API user can then reshare it to exactly this quorum, once, within seven days. You confirm the "
        "deletion of the old share separately, but rejecting that takes no new share back. Approve only if each "
        "joining company has confirmed its keygen id to you."
    )
    done = "The reshare is approved here. Once all old holders have approved, send the requests in a new room."

    def may_reject(self, subject: str) -> bool:
        return self.unused_approval(subject) is not None

    def reject(self, subject: str, answer: OperatorAnswer) -> None:
        if (approval := self.unused_approval(subject)) is not None:
            audit.revoke(approval, answer)

    def unused_approval(self, subject: str) -> Decision | None:
        """Return the approval with which this vertex could deal now, or None."""
        last = audit.last_decision(kind=self.name, subject=subject)
        return last if last is not None and last.state == Decision.State.TAKEN and is_in_force(last) else None


def is_revocable(decision: Decision) -> bool:
    """Return whether a decision is an approval that one operator can still take back."""
    return decision.kind == ReshareKey.name and ReshareKey().unused_approval(decision.subject) == decision


class DeleteActiveShare(_Call):
    name = "delete"
    title = "Delete this share"
    meaning = "The share is in use, and no other share replaces it. If too many holders delete theirs, the key is lost."
    done = "The share may be deleted."


CALLS: tuple[DecisionKind, ...] = (PassCall(), ExportKey(), BackUpShare(), ReshareKey(), DeleteActiveShare())
