"""The commands with which an operator reads and answers the decisions of one vertex, and ends standing approvals."""

import json
import re
from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated

import typer
from rich.table import Table

from vertex_client.answers import Decision, StandingApproval
from vertex_client.arguments import printable
from vertex_client.cli.custodians import ask_custodians, confirmed_custodian
from vertex_client.cli.failures import NEXT_STEPS
from vertex_client.cli.plans import names
from vertex_client.cli.session import NAMES, AtOne, CommandGroup, NameLists, Reason, Session, Yes, typed_id
from vertex_client.cli.show import as_json, text_table, utc
from vertex_client.cli.through import vertex_at
from vertex_client.errors import VertexError
from vertex_client.vertex import Vertex

app = typer.Typer(
    help="Review, approve and reject a vertex's decisions (admin).", no_args_is_help=True, cls=CommandGroup
)
standing = typer.Typer(
    help="List and end standing approvals for new keys (admin).", no_args_is_help=True, cls=CommandGroup
)

DecisionId = Annotated[str, typer.Argument(help="The decision's id, which `decisions list` shows")]
STEPS = {name: NEXT_STEPS[name] for name in ("bad_answer", "access_denied", "you_have_to_be_admin")} | {
    "unreachable": "start the vertex or correct its url, then see `vertex-client decisions list`",
    "not_found": "check the id and the vertex, because each vertex has its own decisions and standing approvals",
    "already_voted": "see its state: vertex-client decisions show ID",
}


@app.command("list", cls=NameLists)
def list_decisions(
    context: typer.Context,
    at: AtOne = None,
    all: Annotated[bool, typer.Option("--all", help="Include decisions that have ended")] = False,
    state: Annotated[str | None, typer.Option(help="List those in this state instead, such as rejected")] = None,
    kind: Annotated[str | None, typer.Option(help="List only this kind, such as move or call")] = None,
) -> None:
    """List pending decisions, oldest first. Without an admin token, only those about your keys are listed."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        wanted = state or (None if all else "proposed")
        found = list(vertex.each(replace(Vertex.decisions(limit=1000, state=wanted, kind=kind), as_admin=True)))
        if session.json:
            session.line(as_json(found))
        elif found:
            session.console.print(_decisions_table(found))
        else:
            session.line("no decisions" if all or state or kind else "no pending decisions")


@app.command(cls=NameLists)
def show(context: typer.Context, decision: DecisionId, at: AtOne = None) -> None:
    """Show a decision's statement: the facts that operators are asked to approve."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        found = _read(vertex, decision)
        session.line(as_json(found) if session.json else _statement_text(found))


@app.command(cls=NameLists)
def approve(
    context: typer.Context,
    decision: DecisionId,
    *,
    user: Annotated[
        str | None,
        typer.Option(help="Id of the key's owner. Default: its former owner, or a user named after the initiator"),
    ] = None,
    policy: Annotated[str | None, typer.Option(help="The id of this vertex's policy for the key")] = None,
    take_rules: Annotated[
        bool | None, typer.Option(help="Adopt the rules sent by the other holders (the default without --policy)")
    ] = None,
    decline_rule: Annotated[
        list[str] | None,
        typer.Option(help="Don't adopt the rule with this id from `decisions show` (repeatable)", metavar="ID"),
    ] = None,
    callers: Annotated[
        str | None,
        typer.Option(help="Peers that may request signatures, e.g. a,b or a b. Default: the parties", metavar=NAMES),
    ] = None,
    no_callers: Annotated[
        bool, typer.Option("--no-callers", help="Don't allow any peer to request signatures")
    ] = False,
    callers_sign_anything: Annotated[
        bool, typer.Option("--callers-sign-anything", help="Allow callers even if no rule checks what they sign")
    ] = False,
    keys_a_day: Annotated[
        int | None, typer.Option(help="Also create a standing approval for this many similar keys per day")
    ] = None,
    exports_destroyed: Annotated[
        bool, typer.Option("--exports-destroyed", help="When asked, declare the old shares' backups destroyed")
    ] = False,
    accept_kit_risk: Annotated[
        bool, typer.Option("--accept-kit-risk", help="Accept a recovery kit that is weaker than the new quorum")
    ] = False,
    custodian: Annotated[
        list[str] | None,
        typer.Option(
            help="Confirm a new custodian with the fingerprint they read to you (repeatable). "
            "OWNER is - for an outside custodian",
            metavar="NAME:OWNER:FINGERPRINT",
        ),
    ] = None,
    statement_hash: Annotated[
        str | None, typer.Option(help="Approve only if the statement has this hash, from `decisions show`")
    ] = None,
    reason: Reason = None,
    at: AtOne = None,
    yes: Yes = False,
) -> None:
    """Approve a decision. This can't be undone. The options up to --keys-a-day set the terms for a new share."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        if no_callers and (callers is not None or callers_sign_anything):
            raise ValueError("--no-callers can't be combined with --callers or --callers-sign-anything")
        confirmed = [confirmed_custodian(typed) for typed in custodian or ()]
        call = Vertex.approve(
            typed_id("a decision", decision),
            reason=reason,
            statement_hash=None if statement_hash is None else typed_id("a statement", statement_hash),
            user_id=None if user is None else typed_id("a user", user),
            policy_id=None if policy is None else typed_id("a policy", policy),
            take_rules=take_rules,
            decline_rules=decline_rule or None,
            callers=[] if no_callers else None if callers is None else names("--callers", [callers]),
            callers_sign_anything=callers_sign_anything or None,
            keys_a_day=keys_a_day,
            exports_destroyed=exports_destroyed or None,
            accept_kit_risk=accept_kit_risk or None,
            custodians=confirmed or None,
        )
        if not yes:  # the vertex then approves only the statement that was shown
            shown = _show_open(vertex, decision)
            body = {"statement_hash": shown.statement_hash, **(call.body or {})}
            if asked := list(ask_custodians(shown, confirmed)):
                body["custodians"] = confirmed + asked
            typer.confirm("Approve it?", abort=True, err=True)
            call = replace(call, body=body)
        _print_answer(session, vertex.send(call))


@app.command(cls=NameLists)
def reject(
    context: typer.Context, decision: DecisionId, reason: Reason = None, at: AtOne = None, yes: Yes = False
) -> None:
    """Reject a decision, or revoke the unused approval of a reshare. One operator is enough."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        if not yes:
            _show_open(vertex, decision, may_revoke=True)
            typer.confirm("Reject it?", abort=True, err=True)
        _print_answer(session, vertex.reject(typed_id("a decision", decision), reason=reason))


@standing.command("list", cls=NameLists)
def list_standing(context: typer.Context, at: AtOne = None) -> None:
    """List standing approvals, and how many keys each allowed in the last 24 hours."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        found = vertex.standing_approvals().results
        if session.json:
            session.line(as_json(found))
        elif found:
            session.console.print(_standing_table(found))
        else:
            session.line("no standing approvals: create one with `vertex-client decisions approve --keys-a-day N`")


@standing.command(cls=NameLists)
def end(
    context: typer.Context, id: Annotated[str, typer.Argument(help="The standing approval's id")], at: AtOne = None
) -> None:
    """End a standing approval. Existing keys are unaffected, but each new key needs operator approval."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        vertex.end_standing_approval(typed_id("a standing approval", id))
        session.line("{}" if session.json else "the standing approval has ended")


def _read(vertex: Vertex, typed: str) -> Decision:
    return vertex.send(replace(Vertex.decision(typed_id("a decision", typed)), as_admin=True))


def _show_open(vertex: Vertex, typed: str, *, may_revoke: bool = False) -> Decision:
    """Show a decision on standard error, and return it. Raise VertexError if it has ended."""
    decision = _read(vertex, typed)
    is_revocable = (decision.kind, decision.state) == ("reshare", "taken")
    if decision.state != "proposed" and not (may_revoke and is_revocable):
        raise VertexError("already_voted", f"this decision is already {decision.state}")
    typer.echo(_statement_text(decision), err=True)
    return decision


def _print_answer(session: Session, decision: Decision) -> None:
    if session.json:
        session.line(as_json(vars(decision)))
        return
    if decision.state != "rejected" and "terms" in decision.statement:  # the vertex has filled in the defaults
        session.line(printable(f"terms: {json.dumps(decision.statement['terms'], ensure_ascii=False)}"))
    if decision.state == "proposed":
        session.line(printable(f"another operator must approve decision {decision.decision_id} in the console"))
    else:
        state = "approved" if decision.state in ("taken", "used") else decision.state
        session.line(printable(f"decision {decision.decision_id} is {state}"))


def _statement_text(decision: Decision) -> str:
    """Return all facts of a decision, one a line. The name of a party's vertex follows its keygen id."""
    lines = [f"decision {decision.decision_id} ({decision.kind}) is {decision.state}; requested by {decision.asked_by}"]
    lines += [f"  summary: {decision.sentence}"] if decision.sentence else []
    warnings = (decision.restore_warning, *decision.ledger_warnings, *(decision.warnings or ()))
    lines += [f"  warning: {each}" for each in warnings if each]
    for name, fact in decision.statement.items():
        text = fact if isinstance(fact, str) else json.dumps(fact, ensure_ascii=False)
        named = re.sub(r"\w+", lambda word: _with_vertex(decision, word[0]), text)
        lines.append(f"  {name.replace('_', ' ')}: {named}")
    return "\n".join(map(printable, [*lines, f"statement hash {decision.statement_hash}"]))


def _with_vertex(decision: Decision, word: str) -> str:
    return f"{word} ({decision.party_names[word]})" if word in decision.party_names else word


def _decisions_table(decisions: Iterable[Decision]) -> Table:
    def row(each: Decision) -> tuple[str, ...]:
        return each.decision_id, each.kind, each.state, utc(each.created_at), each.asked_by, each.proposed_by or ""

    return text_table(("decision", "kind", "state", "asked (UTC)", "asked by", "proposed by"), map(row, decisions))


def _standing_table(approvals: Iterable[StandingApproval]) -> Table:
    def row(each: StandingApproval) -> tuple[str, ...]:
        quorum = f"{each.threshold} of {', '.join(each.parties)}"
        used = f"{each.keys_today} of {each.keys_a_day}"
        return each.standing_approval_id, each.peer, each.scheme, quorum, used, "yes" if each.in_force else "no"

    return text_table(
        ("standing approval", "peer", "scheme", "quorum", "keys in 24 h", "in force"), map(row, approvals)
    )
