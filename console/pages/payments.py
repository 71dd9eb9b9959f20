"""The summary of a decision about an Ethereum signature: a transaction, a text or typed data."""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from django.utils.html import format_html

from console.toolkit.labels import Fact, Text, bold, whole
from console.toolkit.phrases import callers_box, html
from console.toolkit.sentences import actor_name
from console.toolkit.summaries import Case, Summary
from keys.address_book.vocabulary import Vocabulary, vocabularies
from keys.address_book.wording import Wording
from keys.effects import effects_in, reading_of
from transactions.amounts import smallest_units
from transactions.chains import chain_name
from transactions.effects import Effect, Unreadable
from transactions.ethereum import Unsigned

_LABELS = {"transfer": ("recipient", "amount"), "approval": ("spender", "allowance"), "fee": ("", "highest fee")}
_REPLACED = (
    *("transaction", "effects", "text_of_the_caller", "data", "approval_covers", "document", "payment"),
    "derived_account",
)


def effects_of(statement: Mapping[str, Any]) -> Sequence[Effect]:
    """Return the effects that a decision is about. A statement without `effects` is read from its message."""
    if "effects" in statement or statement.get("action") != "sign":
        return effects_in(statement)
    with suppress(ValueError):
        if (reading := reading_of(statement.get("request", {}))) is not None:
            return reading.effects
    return ()


def load_vocabularies(cases: Sequence[Case]) -> dict[str, Vocabulary]:
    """Return the vocabulary of each decision about a signature, by subject."""
    signing = [case for case in cases if case.statement.get("action") == "sign" and "key_id" in case.statement]
    found = vocabularies((case.statement["key_id"], effects_of(case.statement)) for case in signing)
    return {case.subject: found[case.statement["key_id"]] for case in signing}


def signature_summary(case: Case, key: Text) -> Summary:
    """Return the summary of a decision about a signature. `key` are the words for the key that would sign."""
    statement, final = case.statement, "A signature can't be taken back."
    if not (effects := effects_of(statement)):
        return Summary(format_html("sign a message with {}", key), final, list(_why_unreadable(statement["request"])))
    wording = Wording(effects, case.loaded, _text(statement))
    if "payment" in statement["request"] and "open_until" not in statement:
        final += " Nothing is signed or sent until the program repeats its call."
    wish = format_html("{}, with {}", html(wording.phrase()), key)
    facts = [*_effect_facts(wording), *_message_facts(statement, wording)]
    return Summary(wish, final, list(map(html, wording.warnings())), facts, replaces=_REPLACED)


def _why_unreadable(request: Mapping[str, Any]) -> Iterator[Text]:
    try:
        reading_of(request)
    except Unreadable as error:
        yield f"This vertex can't read what the message does: {error}."


def _text(statement: Mapping[str, Any]) -> str | None:
    if "effects" in statement:
        return statement.get("text_of_the_caller")
    reading = reading_of(statement["request"])
    return reading.text if reading is not None else None


def _effect_facts(wording: Wording) -> Iterator[Fact]:
    """Yield the parties and exact amounts of the effects, their chain, and the origin of each name."""
    for effect in wording.effects:
        party, amount = _LABELS.get(effect.kind, ("", ""))
        if party and effect.to:
            yield party, html(wording.party(effect.to, effect.chain))
        if amount:
            exact = smallest_units(effect.amount) if effect.asset else f"{effect.amount:,} wei"
            yield amount, html((*wording.amount(effect), f" ({exact})"))
        if effect.asset:
            yield "token", html(wording.party(effect.asset, effect.chain))
    for chain in {effect.chain for effect in wording.effects} - {None}:
        yield "chain", chain_name(chain)
    for entry in wording.entries():
        given = f"{entry.created_at:%Y-%m-%d %H:%M} UTC"
        operator, name = actor_name(entry.named_by, {}), bold(entry.name)
        yield "named by", format_html("{} gave {} the name {} on {}", operator, whole(entry.address), name, given)


def _message_facts(statement: Mapping[str, Any], wording: Wording) -> Iterator[Fact]:
    """Yield all that the signature covers besides its effects."""
    request = statement["request"]
    if "derived_account" in statement:
        yield "from the derived account", whole(statement["derived_account"])
    if wording.text is not None:
        yield "the caller's text", callers_box(wording.text)
    elif "document" in request:
        yield "the caller's document", callers_box(_laid_out(request["document"]))
    elif "payment" in request:
        yield "data", _data(statement["data"])
        yield "the approval covers", "one transaction with these effects, at any price up to the highest fee"
        yield "payment id", whole(request["payment"]["id"])
    elif wording.effects[-1].kind == "fee":
        transaction = Unsigned.decode(bytes.fromhex(request["msg"]))
        yield "data", _data(f"0x{transaction.data.hex()}")
        yield "nonce", str(transaction.nonce)


def _laid_out(document: str) -> str:
    """Return typed data with its values first, and then its types on one line. Needless escapes can't hide a letter."""
    values = json.loads(document)
    types = json.dumps(values.pop("types"), ensure_ascii=False)
    return f'{json.dumps(values, indent=2, ensure_ascii=False).removesuffix("}").rstrip()},\n  "types": {types}\n}}'


def _data(data: str) -> Text:
    return whole(data) if data != "0x" else "none"
