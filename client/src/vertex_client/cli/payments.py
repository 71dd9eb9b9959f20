"""The commands that list payments, and speed up or cancel those that one vertex sends for Ethereum wallets."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import chain as chained
from itertools import islice
from typing import Annotated

import typer
from rich.table import Table
from vertex_input.amounts import WEI_UNITS, amount, written
from vertex_input.errors import InputError

from vertex_client.answers import Payment, PaymentRecord
from vertex_client.arguments import printable
from vertex_client.cli.failures import NEXT_STEPS
from vertex_client.cli.session import AtOne, CommandGroup, IdempotencyKey, NameLists, Session, typed_id
from vertex_client.cli.show import as_json, text_table, utc
from vertex_client.cli.through import vertex_at
from vertex_client.vertex import Vertex

app = typer.Typer(
    help="List payments, and speed up or cancel Ethereum payments.", no_args_is_help=True, cls=CommandGroup
)

_USUAL = ("bad_answer", "access_denied", "not_paid", "policy_validation_failed", "vertex_stopped", "too_many_requests")
STEPS = {name: NEXT_STEPS[name] for name in _USUAL} | {
    "unreachable": "start the vertex or correct its url, then see `vertex-client payments list`",
    "not_found": "check the vertex and the API key, because a payment is known only to the vertex that sent it",
}


def _price(text: str) -> int:
    if not text.strip().lower().endswith("wei"):  # tools differ in what a bare number means
        raise typer.BadParameter("it must end with gwei or wei, such as 30gwei")
    try:
        return amount(text, 0, WEI_UNITS)
    except InputError as error:
        raise typer.BadParameter(f"it {error}") from None


Name = Annotated[str, typer.Argument(help="The payment's id, or the hash of any of its versions")]
Gas = Annotated[int | None, typer.Option(help="The gas limit. By default the vertex chooses", min=1)]
Price = Annotated[
    int | None,
    typer.Option(help="Price per gas, e.g. 30gwei. By default the vertex chooses", parser=_price, metavar="PRICE"),
]


@app.command("list", cls=NameLists)
def list_payments(
    context: typer.Context,
    state: Annotated[str | None, typer.Option(help="Only this state, such as stuck, blocked, pending or paid")] = None,
    at: AtOne = None,
) -> None:
    """List payments, oldest first. Without an admin token, only your own are listed."""
    session: Session = context.obj
    with vertex_at(session, at, STEPS) as vertex:
        call = Vertex.payments(state=state and state.strip().lower(), limit=1000)
        found = list(vertex.each(replace(call, as_admin=True)))
        if session.json:
            session.line(as_json(found))
        elif found:
            session.console.print(_table(found))
        else:
            session.line("no payment has this state" if state else "no payments")


@app.command(cls=NameLists)
def history(
    context: typer.Context,
    search: Annotated[str | None, typer.Argument(help="An address, a transaction hash, an id or a key's name")] = None,
    *,
    key: Annotated[str | None, typer.Option(help="A key's name, public key or id")] = None,
    chain: Annotated[str | None, typer.Option(help="An Ethereum chain id, bitcoin or solana")] = None,
    outcome: Annotated[
        str | None, typer.Option(help="Only this outcome, e.g. signed, paid, waiting or refused")
    ] = None,
    caller: Annotated[str | None, typer.Option(help="The name of an API user or a peer")] = None,
    since: Annotated[str | None, typer.Option(help="Start date or time in UTC, e.g. 2026-01-31")] = None,
    until: Annotated[str | None, typer.Option(help="End date or time")] = None,
    limit: Annotated[
        int | None, typer.Option(help="Maximum number of payments. Default: all", min=1, max=10**9)
    ] = None,
    at: AtOne = None,
) -> None:
    """List payments on all chains, newest first. Without an admin token, only your own are listed."""
    session: Session = context.obj
    size = min(limit or 1000, 1000)
    with vertex_at(session, at, STEPS) as vertex:
        call = Vertex.payment_history(
            q=search, key=key, chain=chain, outcome=outcome, caller=caller, since=since, until=until, limit=size
        )
        first = vertex.send(call := replace(call, as_admin=True))
        others = vertex.each(replace(call, path=first.next, query={})) if first.next else ()
        found = list(islice(chained(first.results, others), limit))
        for period in first.lost_periods:
            lost = f"{utc(period.since)} to {utc(period.found_at)} UTC"
            typer.echo(f"warning: the database was restored, so payments from {lost} may be missing", err=True)
        lines = (printable(line) for each in found for line in _record_lines(each))
        session.line(as_json(found) if session.json else "\n".join(lines) or "no payments")


def _record_lines(record: PaymentRecord) -> Iterator[str]:
    yield f"{utc(record.time)} {record.outcome}: {record.key_name} on chain {record.chain or 'any'}"
    for each in record.effects:
        units = f" of {each['amount']} smallest units of {each.get('asset', 'the coin')}" if "amount" in each else ""
        target = each.get("to") or each.get("contract")
        yield f"  {each['kind']}{units}" + (f" to {target}" if target else "")
    people = {"caller": record.caller, "approvers": ", ".join(record.approvers), "signers": ", ".join(record.signers)}
    facts = people | {"reason": record.reason, "hash": record.transaction_hash}
    yield from (f"  {label}: {fact}" for label, fact in facts.items() if fact)


@app.command(cls=NameLists)
def show(context: typer.Context, payment: Name, at: AtOne = None) -> None:
    """Show a payment's state and versions."""
    with vertex_at(context.obj, at, STEPS) as vertex:
        _print(context.obj, vertex.send(replace(Vertex.payment(typed_id("a payment", payment)), as_admin=True)))


@app.command("speed-up", cls=NameLists, help="Resend a payment, or its cancellation if it has one, with higher fees.")
@app.command(
    "cancel", cls=NameLists, help="Replace a payment with a self-transfer. The original may still be mined first."
)
def send_version(
    context: typer.Context,
    payment: Name,
    *,
    gas: Gas = None,
    max_fee_per_gas: Price = None,
    max_priority_fee_per_gas: Price = None,
    idempotency_key: IdempotencyKey = None,
    at: AtOne = None,
) -> None:
    """Have the vertex sign and send the version that the command's name asks for."""
    fees = {"gas": gas, "max_fee_per_gas": max_fee_per_gas, "max_priority_fee_per_gas": max_priority_fee_per_gas}
    with vertex_at(context.obj, at, STEPS) as vertex:
        send = vertex.cancel_payment if context.command.name == "cancel" else vertex.speed_up_payment
        _print(context.obj, send(typed_id("a payment", payment), idempotency_key=idempotency_key, **fees))


def _print(session: Session, payment: Payment) -> None:
    session.line(as_json(payment) if session.json else "\n".join(map(printable, _lines(payment))))


def _state(payment: Payment) -> str:
    if payment.is_final:
        return f"{payment.state} (final)"
    return f"{payment.state} (not final)" if payment.mined_hash else payment.state


def _lines(payment: Payment) -> Iterator[str]:
    yield f"payment {payment.payment_id} is {_state(payment)}"
    yield f"  nonce {payment.nonce} of {payment.sender} on chain {payment.chain}"
    facts = {"cause": payment.cause, "blocked by": payment.blocked_by, "mined": payment.mined_hash}
    yield from (f"  {label}: {fact}" for label, fact in facts.items() if fact)
    for each in payment.versions:
        price, tip = (written(int(wei), 9) for wei in (each.max_fee_per_gas, each.max_priority_fee_per_gas))
        yield f"  {each.kind} {each.transaction_hash or 'without a signature'}"
        yield f"    {each.value} wei to {each.to or 'a new contract'}, {each.gas} gas at {price} gwei, tip {tip} gwei"
        if each.refusal:
            yield f"    {each.refusal}"
    if not payment.is_final:
        yield "→ the outcome is not final, so don't make a new payment"


def _table(payments: Iterable[Payment]) -> Table:
    def row(each: Payment) -> tuple[str, ...]:
        return each.payment_id, _state(each), str(each.chain), each.sender, str(each.nonce), utc(each.created_at)

    return text_table(("payment", "state", "chain", "sender", "nonce", "asked (UTC)"), map(row, payments))
