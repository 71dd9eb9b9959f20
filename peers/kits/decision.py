"""The decision about a plan's kits. No policy and no standing approval can replace it.

An approval survives a refresh, which would otherwise cancel a request that took days. It allows two attempts, counted
in the journal because a restored database would forget them.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db.models import Q

from audit import services as audit
from audit.models import Decision
from audit.services import OperatorAnswer, Question
from audit.services.decisions import ConfirmedCustodian
from keys.models import KeyShare
from keys.shares.kits import read_kits
from peers.kits.checks import custodian_refusal
from peers.kits.custodians import described, store
from peers.models import Custodian, Plan
from peers.plans import facts
from peers.plans.content import KitCustodian, parse
from peers.plans.decisions import PlanDecision, check_open, locked
from peers.plans.members import Members
from peers.plans.waking import wake
from vertex.errors import ApiError
from vertex.kits.custodians import NO_FINGERPRINT, fingerprint, parse_fingerprint, parse_public, public_text

COST = (
    "Enough custodians can recover the private key offline, without any vertex, policy or approval. "
    "No reshare and no new kit revokes that. Only moving the funds does."
)
FEW_OWNERS = "confirm that it will take fewer companies to recover these keys than to sign with them"


class MakeKit(PlanDecision):
    """The decision to release this vertex's part of each kit of a plan, and to enrol the custodians that it brings."""

    name = "kit"
    title = "Make this recovery kit"
    meaning = (
        "A recovery kit is an encrypted file that lets you recover the funds if all vertices are lost. Custodians are "
        "the people who hold the keys that open it. Approve only if you know and trust every custodian above."
    )
    done = (
        "The kit will be created once all vertices have approved. Then download it and ask each custodian to run a "
        "drill."
    )

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        state = locked(subject)
        if state is None or state.plan.kind != "kit":
            raise ApiError("not_found", "there is no request for this kit")
        if state.plan.approved_at is not None:
            raise ApiError("already_voted", "this kit is already approved")
        check_open(state)
        if (refusal := custodian_refusal(state)) is not None:
            raise ApiError("already_voted", f"this request can't continue because {refusal.text}")
        plan, idle = state.content, state.in_stage("idle")
        shares = (
            KeyShare.objects.select_related("user__owner").defer("sealed_share").in_bulk([key.share_id for key in idle])
        )
        custodians = [_stated(custodian, state.members) for custodian in plan.custodians]
        new_names = {fingerprint_of(stated): stated["name"] for stated in custodians if stated.get("new")}
        earlier = _kits_by_key([bytes(share.public_key or b"") for share in shares.values()], new_names)
        keys = []
        for key in idle:
            share = shares[key.share_id]
            keys.append(
                {
                    "name": share.title,
                    "scheme": share.scheme,
                    "public_key": plan.keys[key.index].public_key,
                    "kits": earlier[bytes(share.public_key or b"")],
                }
            )
        statement = {
            "cost": COST,
            "threshold": plan.kit_threshold,
            "custodians": custodians,
            "fewest_owners": plan.fewest_owners,
            "few_owners": plan.few_owners,
            "keys": keys,
            "key_threshold": plan.old_threshold,
            "vertices": facts.digits_by_name(state),
            "asked_by": state.plan.asked_by,
            "until": facts.quorums_of(state)["until"],
            "digest": state.digest.hex(),
            **facts.reason_of(state),
        }
        users = {share.user for share in shares.values()}
        involved = frozenset[str]().union(*(audit.owner_actors(user.owner_name) for user in users))
        condition = FEW_OWNERS if plan.few_owners else ""
        return Question(statement, users.pop().id if len(users) == 1 else None, involved, condition)

    def check_answer(self, question: Question, answer: OperatorAnswer) -> None:
        for confirmed in answer.custodians:
            check_confirmed(confirmed, question.statement["custodians"])
        named = {confirmed.name.lower() for confirmed in answer.custodians}
        if missing := [new["name"] for new in new_custodians(question.statement) if new["name"].lower() not in named]:
            text = f"custodians: this kit enrols {', '.join(missing)}"
            advice = (
                "Ask each custodian to read you their fingerprint by phone, then provide it with their name and owner "
                "(--custodian)"
            )
            raise ApiError("bad_request_params", f"{text}. {advice}")

    def carry_out(self, decision: Decision) -> None:
        plans = Plan.objects.filter(id=UUID(decision.subject))
        plans.update(approved_at=decision.decided_at, due_at=decision.decided_at)
        names = {new["name"] for new in new_custodians(decision.statement)}
        brought = [custodian for custodian in parse(plans.get().text).custodians if custodian.name in names]
        store([_row(custodian) for custodian in brought], actor=decision.decided_by or "")
        wake(UUID(decision.subject))


def new_custodians(statement: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return those custodians of a kit's statement that its approval enrols."""
    return [custodian for custodian in statement["custodians"] if custodian.get("new")]


def fingerprint_of(stated: Mapping[str, Any]) -> str:
    """Return the fingerprint of a statement's custodian, also of a new one."""
    return stated["fingerprint"] or fingerprint(parse_public(stated["public_key"]))


def _row(custodian: KitCustodian) -> Custodian:
    return Custodian(name=custodian.name, key=bytes.fromhex(custodian.key), owner=custodian.owner)


def _stated(custodian: KitCustodian, members: Members) -> dict[str, Any]:
    """Return a custodian for the statement. A new one has no fingerprint there, or operators would copy it."""
    key = bytes.fromhex(custodian.key)
    if (enrolled := Custodian.objects.filter(key=key).first()) is not None:
        return described(enrolled, members)
    return described(_row(custodian), members) | {"fingerprint": "", "public_key": public_text(key), "new": True}


def check_confirmed(confirmed: ConfirmedCustodian, custodians: list[dict[str, Any]]) -> None:
    """Raise ApiError unless the kit has this custodian. An enrolled one can have another name at this vertex."""
    if (typed := parse_fingerprint(confirmed.fingerprint)) is None:
        raise ApiError("bad_request_params", f"custodians: the fingerprint of {confirmed.name} {NO_FINGERPRINT}")
    named = [stated for stated in custodians if stated["name"].lower() == confirmed.name.lower()]
    matching = [stated for stated in named or custodians if fingerprint_of(stated) == typed]
    if not matching:
        text = f"custodians: the kit has no custodian {confirmed.name} with this fingerprint"
        advice = (
            "Ask the custodian to read it out again. If it still differs, the key was replaced in transit and you "
            "must reject the kit"
        )
        raise ApiError("bad_request_params", f"{text}. {advice}")
    owner = matching[0]["owner"]
    if (owner or "").lower() != (confirmed.owner or "").lower():
        text = f"custodians: according to this request, {confirmed.name} belongs to {owner or 'none of the companies'}"
        raise ApiError("bad_request_params", f"{text}. If that is wrong, reject the kit")


def _kits_by_key(public_keys: list[bytes], new_names: Mapping[str, str]) -> defaultdict[bytes, list[dict[str, Any]]]:
    """Return the earlier kits. The fingerprints that operators must type are replaced by their `new_names`."""
    found = defaultdict[bytes, list[dict[str, Any]]](list)
    for kit in read_kits(Q(public_key__in=public_keys), user=None):
        fingerprints = [fingerprint(custodian.key) for custodian in kit.header.custodians]
        custodians = [new_names.get(digits, digits) for digits in fingerprints]
        found[bytes(kit.public_key)].append({"id": kit.id, "threshold": kit.header.threshold, "custodians": custodians})
    return found
