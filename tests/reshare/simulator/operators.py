"""The steps of operators, and the list of those that a vertex offers them now.

Unless a step says `blindly`, operators waive only intact shares, and override only if enough old shares are intact.
They never agree to a forgery.
"""

from contextlib import suppress

from django.conf import settings
from django.db import transaction

from audit import services as audit
from audit.models import Deletion
from audit.services import OperatorAnswer
from audit.services.decisions import DECISION_KINDS
from keys.models import Stop
from keys.receipts.receipts import Bundle
from keys.safeguards import stopping
from keys.shares.bans import open_bans
from mpc.identity import decode_keygen_id
from peers.models import Plan
from peers.plans.orders import plan_cancel
from reshare.ledger import files
from reshare.ledger.entries import accounts_of
from reshare.ledger.intake import take
from reshare.models import BulkDeletion, Reshare
from reshare.orders import bulk_deletions, moves
from reshare.orders.decisions import CHOICES
from reshare.possession.selectors import open_holders
from reshare.services.receive_receipts import bundle_of, receive
from reshare.status.observing import situation_of
from tests.reshare import rescue as rescuing
from tests.reshare.ledger.sites import NAMES
from tests.reshare.simulator.claims import check_pages
from tests.reshare.simulator.consequences import Promise, check_promise, read_promise
from tests.reshare.simulator.evidence import Exemption
from tests.reshare.simulator.steps import action, reshare_of, reshares_of, step
from tests.reshare.simulator.world import OPERATORS
from vertex.errors import ApiError

ANN, BOB = (f"operator:{name}" for name in OPERATORS)


def _deletion(row):
    return Deletion.objects.filter(attempt=row.attempt, party=row.identity.public).values_list("id", flat=True).first()


def _suspended_share(row):
    return next((share.id for share in (row.new_share, row.old_share) if share and share.suspended), None)


def _share_with_ban(row):
    return next((share.id for share in (row.new_share, row.old_share) if share and open_bans(share)), None)


def _last_bulk():
    return BulkDeletion.objects.order_by("created_at").values_list("id", flat=True).last()


# The subject of each kind of decision that concerns one reshare.
SUBJECTS = dict.fromkeys(CHOICES, lambda row: row.id) | {
    "deletion": _deletion,
    "move": lambda row: row.moved and row.moved.move_id,
    "let_act": _suspended_share,
    "lift_bans": _share_with_ban,
}
OTHER_ACTIONS = ("reject", "stop", "start", "pause", "cancel_move", "bulk_deletion", "cancel_bulk_deletion")
OFFERS = (*SUBJECTS, *OTHER_ACTIONS, "vertex_lost", "vertex_found", "look", "pass_receipts", "carry_file", "rescue")


def _statement_hash(kind, subject):
    """Return the hash of the facts that a decision's page shows, or None if the decision is not offered."""
    with suppress(ApiError), transaction.atomic():
        return audit.statement_hash(DECISION_KINDS[kind].question(str(subject), {}).statement)
    return None


def approve_subject(world, kind, subject, operators=2):
    """Let so many operators approve at the current vertex. Return the decision once it is taken, or else None."""
    for _ in range(operators):
        if subject is None or (seen := _statement_hash(kind, subject)) is None:
            return None
        proposal = audit.open_proposal(kind=kind, subject=str(subject))
        actor = BOB if proposal is not None and proposal.proposed_by == ANN else ANN
        answer = OperatorAnswer(actor, "checked", seen, in_person=True, acknowledged=True)
        try:
            decision = audit.decide(kind=kind, subject=str(subject), answer=answer)
        except ApiError as error:
            world.truth.violate(f"{kind} was offered, but refused", error.message)
            return None
        world.truth.evidence.proposed.setdefault(decision.id, world.truth.time)
        if decision.state == "taken":
            world.reached[kind] += 1
            return decision
    return None


def _at_each(world, names, do):
    """Call `do` at each of these vertices that is online. The vertex may refuse it.

    If `do` returns the `Promise` of a page, compare that with what has happened once the vertices are at rest.
    """
    for name in names:
        if name in world.online:
            result = None
            with world.process(name), suppress(ApiError):
                result = do()
            world.settle()
            if isinstance(result, Promise):
                check_promise(world, result)


def _with_row(world, at, key, row, do):
    _at_each(world, at, lambda: (reshare := reshare_of(world, key, row)) and do(reshare))


@action
def approve(world, *, at, what, key=1, row=0, operators=2, blindly=0):
    """Approve a decision about a reshare. With `operators=1`, give only the next of the two approvals."""

    def decide(reshare):
        if what not in SUBJECTS or not (blindly or _is_responsible(world.truth, what, reshare)):
            return None
        silent = _silent_vertices(world.truth, reshare) if what == "waive" else ()
        promise = read_promise(world, reshare, "confirm" if what == "deletion" else what)
        if (decision := approve_subject(world, what, SUBJECTS[what](reshare), operators)) is None:
            if promise is not None and operators == 2:
                world.truth.violate(f"a page offers {what}, but the vertex doesn't", promise.effect)
            return None
        if what == "waive":
            world.truth.evidence.waivers += _exemptions(world.truth, reshare, decision, silent)
        elif what == "override":
            world.truth.evidence.overrides += _overrides(world.truth, reshare, decision)
        elif what in ("deletion", "discard"):
            _see_order(world.truth, reshare.rid)
        return promise

    _with_row(world, at, key, row, decide)


def _see_order(truth, rid):
    truth.evidence.ordered[settings.VERTEX_NAME, bytes(rid)] = truth.time


def _exemptions(truth, row, decision, holders):
    """Return a waiver or override for each of these vertices. It covers a reshare and the others of its move."""
    same = Reshare.objects.filter(moved__move=row.moved.move_id).exclude(rid=None) if row.moved else [row]
    rids, proposed_at = {bytes(each.rid) for each in same}, truth.evidence.proposed[decision.id]
    return [Exemption(settings.VERTEX_NAME, holder, rids, proposed_at, truth.time) for holder in holders]


def _overrides(truth, row, decision):
    """Return an override for the vertex of each old holder that operators have read about in the statement."""
    named = decision.statement["losses"]
    overrides = _exemptions(truth, row, decision, [truth.vertex_of(decode_keygen_id(x["keygen_id"])) for x in named])
    for override, holder in zip(overrides, named, strict=True):
        override.is_recorded = holder["cause"] == "recorded"
    return overrides


def _silent_vertices(truth, row):
    return sorted({truth.vertex_of(holder.party) or "" for holder in open_holders(row) if holder.is_unresponsive})


def _is_responsible(truth, what, row):
    """Return whether operators who have called the other holders would make this decision."""
    if what == "override":
        old = truth.generation(bytes(row.gid))
        return len(list(filter(truth.is_intact, old))) >= row.old_threshold
    if what in ("agree", "let_act"):
        return not truth.has_forgeries
    if what == "waive":
        same = Reshare.objects.filter(moved__move=row.moved.move_id, state__in=Reshare.OPEN) if row.moved else [row]
        silent = _silent_vertices(truth, row)
        shares = [share for each in same for share in truth.new_shares(bytes(each.rid or b""))]
        return all(truth.is_intact(share) for share in shares if share.vertex in silent)
    return True


def _reject(world, kind, subject, name):
    if subject is not None:
        audit.reject(kind=kind, subject=str(subject), answer=OperatorAnswer(ANN, "not agreed"))
        world.reached[name] += 1


@action
def reject(world, *, at, key=1, row=0):
    def decide(reshare):
        promise = read_promise(world, reshare, "reject")
        try:
            _reject(world, "deletion", _deletion(reshare), "reject")
        except ApiError as error:
            if promise is not None:
                world.truth.violate("a page offers reject, but the vertex doesn't", error.message)
            return None
        if promise is not None and promise.party not in promise.votes:
            _see_order(world.truth, reshare.rid)
        return promise

    _with_row(world, at, key, row, decide)


@action
def look(world, *, at, key=1, row=0):
    """Open a reshare's pages, which also asks the new holders for proofs."""
    _with_row(world, at, key, row, lambda reshare: check_pages(world, reshare))


@action
def pass_receipts(world, *, at, to, key=1, row=0):
    """Take a file with a reshare's receipts to other vertices."""
    taken = []
    _with_row(world, at, key, row, lambda reshare: taken.append((bytes(reshare.rid), bundle_of(bytes(reshare.rid)))))
    for rid, whole in taken:
        bundle = Bundle(world.network.carry(list(whole.receipts)), whole.preimage)
        _at_each(world, to, lambda rid=rid, bundle=bundle: receive(rid=rid, bundle=bundle, actor=ANN))
        world.reached["pass_receipts"] += 1


def exchange_receipts(world, *, at, to, key=1, row=0):
    """Take a reshare's receipts to another vertex, and those that it then has back."""
    rids = []
    _with_row(world, at, key, row, lambda reshare: rids.append(reshare.rid))
    pass_receipts(world, at=at, to=to, key=key, row=row)
    world.settle()
    if to in world.online:
        world.enter(to)
        for number in [number for number, each in enumerate(reshares_of(world, key)) if each.rid in rids]:
            pass_receipts(world, at=to, to=at, key=key, row=number)


@action
def carry_file(world, *, at, to, key=1, row=0):
    """Carry a key's file of receipts to another vertex, and its answer back."""
    carried = []

    def add_and_answer():
        entries = world.network.carry(files.entries_in(carried.pop()))
        take(entries, actor=ANN)
        world.settle()  # people are slower than workers
        world.enter(to)
        gids = dict.fromkeys(entry.gid for entry in entries)
        carried.append(files.write(account for gid in gids for account in accounts_of(gid)))
        world.reached["carry_file"] += 1

    def download(reshare):
        carried.append(files.write(files.accounts_to_carry([reshare.identity_id])))

    if to in world.online:
        _with_row(world, at, key, row, download)
    if carried:
        _at_each(world, to, add_and_answer)
    if carried:
        _at_each(world, at, lambda: take(world.network.carry(files.entries_in(carried.pop())), actor=ANN))


def _recipients(truth, row):
    """Return the vertices to which a reshare's page tells operators to carry a file."""
    delivery = situation_of(row).observed.reach.delivery if row.ended_at is None else None
    return sorted({truth.vertex_of(decode_keygen_id(x)) for x in delivery.recipients} - {None}) if delivery else []


@action
def rescue(world, *, at, key=1, row=0):
    """Approve and download the rescue backup of a stranded share."""

    def download(reshare):
        place = bytes(reshare.new_gid or b""), bytes(reshare.identity.public)
        if place in world.machines.rescued or not _is_rescue_offered(world, reshare):
            return None
        with rescuing.with_backups(world.sites, settings.VERTEX_NAME):
            promise = read_promise(world, reshare, "rescue")
        world.machines.rescued[place] = rescuing.rescue(world.sites, settings.VERTEX_NAME, reshare.id)
        world.reached["rescue"] += 1
        return promise

    _with_row(world, at, key, row, download)


def _is_rescue_offered(world, row):
    """Return whether operators can rescue a share that opens."""
    if row.new_share is None or row.new_share.state not in ("quarantined", "parked"):
        return False
    if settings.VERTEX_NAME not in world.working:
        return False
    with rescuing.with_backups(world.sites, settings.VERTEX_NAME):
        if _statement_hash("rescue", row.id) is None:
            return False
    share = world.truth.shares.get((bytes(row.identity.public), bytes(row.new_gid)))
    return share is not None and world.truth.is_intact(share) and not world.truth.is_gone(share.party)


@action
def stop(world, *, at):
    _at_each(world, at, lambda: stopping.stop(actor=ANN, reason="an incident") and world.reached.update(["stop"]))


@action
def start(world, *, at, operators=2):
    _at_each(world, at, lambda: approve_subject(world, "start", stopping.SUBJECT, operators))


@action
def pause(world, *, at, key=1, row=0):
    def pause_move(reshare):
        if reshare.moved is not None:
            moves.pause(reshare.moved.move, actor=ANN)
            world.reached["pause"] += 1

    _with_row(world, at, key, row, pause_move)


@action
def cancel_move(world, *, at, key=1, row=0):
    def cancel(reshare):
        if _has_open_plan(reshare):
            plan_cancel(plan_id=reshare.moved.move_id, actor=ANN)
            world.reached["cancel_move"] += 1

    _with_row(world, at, key, row, cancel)


def _has_open_plan(row):
    return row.moved is not None and Plan.objects.filter(id=row.moved.move_id, ended_at=None).exists()


def _pending():
    return Deletion.objects.filter(own=True, state="pending").exclude(ready_at=None)


@action
def delete_in_bulk(world, *, at, operators=2):
    """Select all pending deletions and approve them. The next sweep confirms them."""

    def select_and_approve():
        rids = [bytes.fromhex(attempt) for attempt in _pending().values_list("attempt", flat=True)]
        if approve_subject(world, "bulk_deletion", bulk_deletions.select(_pending()).id, operators):
            for rid in rids:
                _see_order(world.truth, rid)

    _at_each(world, at, select_and_approve)
    world.wait(2)


@action
def cancel_bulk_deletion(world, *, at):
    _at_each(world, at, lambda: _reject(world, "bulk_deletion", _last_bulk(), "cancel_bulk_deletion"))


@action
def record(world, *, at, holder, what, operators=2):
    """Record another vertex as lost (`vertex_lost`), or take that back (`vertex_found`)."""
    world.truth.has_records = True
    _at_each(world, at, lambda: approve_subject(world, what, f"holder:{holder}", operators))


def offers(world, at, wanted=OFFERS, rows=3):
    """Return the steps that a vertex offers its operators now, by kind. Only kinds in `wanted` are looked for."""
    world.enter(at)
    found = {kind: [] for kind in OFFERS}
    for key in range(1, len(world.truth.keys) + 1):
        for number, row in enumerate(reshares_of(world, key)[:rows]):
            for kind, offered in _offers_about(world, row, wanted, at=at, key=key, row=number):
                found[kind].append(offered)
    found["start" if Stop.objects.exists() else "stop"].append(
        step("start" if Stop.objects.exists() else "stop", at=at)
    )
    if "bulk_deletion" in wanted and _pending().exists():
        found["bulk_deletion"].append(step("delete_in_bulk", at=at))
    if (
        "cancel_bulk_deletion" in wanted
        and (bulk := _last_bulk())
        and DECISION_KINDS["bulk_deletion"].may_reject(str(bulk))
    ):
        found["cancel_bulk_deletion"].append(step("cancel_bulk_deletion", at=at))
    for kind in {"vertex_lost", "vertex_found"}.intersection(wanted):
        holders = [name for name in NAMES if name != at and _statement_hash(kind, f"holder:{name}")]
        found[kind] += [step("record", at=at, holder=name, what=kind) for name in holders]
    return {kind: steps for kind, steps in found.items() if steps and kind in wanted}


def _offers_about(world, reshare, wanted, **where):
    for kind in (kind for kind in SUBJECTS if kind in wanted):
        if kind in CHOICES and (CHOICES[kind].refusal(reshare) or (kind == "supersede" and kind in reshare.orders)):
            continue
        subject = SUBJECTS[kind](reshare)
        if subject and _statement_hash(kind, subject) and _is_responsible(world.truth, kind, reshare):
            yield kind, step("approve", what=kind, **where)
    if (deletion := _deletion(reshare)) and DECISION_KINDS["deletion"].may_reject(str(deletion)):
        yield "reject", step("reject", **where)
    if "rescue" in wanted and _is_rescue_offered(world, reshare):
        yield "rescue", step("rescue", **where)
    for name in _recipients(world.truth, reshare) if "carry_file" in wanted else ():
        yield "carry_file", step("carry_file", to=name, **where)
    if reshare.ended_at is None:
        yield "look", step("look", **where)
        yield "pass_receipts", step("pass_receipts", to=NAMES.replace(where["at"], ""), **where)
    if reshare.state in Reshare.OPEN and reshare.moved is not None and reshare.moved.move.state == "approved":
        yield "pause", step("pause", **where)
    if _has_open_plan(reshare):
        yield "cancel_move", step("cancel_move", **where)
