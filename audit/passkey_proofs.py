"""The signatures of passkeys in the event log, and their check, which needs only the log.

To confirm a decision, a passkey signs a hash of the decision, of the facts shown and of a fresh number. The event log
stores this signature, and also the public key of each new passkey. So the log proves which operator decided what, even
if an attacker can write to the database.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec
from cryptography.exceptions import InvalidSignature
from fido2.utils import websafe_decode, websafe_encode
from fido2.webauthn import (
    AttestedCredentialData,
    CollectedClientData,
)

from audit import chain

REGISTERED = "passkey.registered"
CHANGES = (REGISTERED, "passkey.removed")  # the events that add or remove an operator's passkey
_ANSWERS = {"decision.proposed": "confirm", "decision.taken": "confirm", "decision.rejected": "reject"}


class Proof(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A passkey's signature, as the event log stores it. The bytes are in base64url."""

    nonce: str
    credential: str
    client_data: str
    authenticator_data: str
    signature: str


def challenge_of(*, answer: str, kind: str, subject: str, statement: str, nonce: str) -> bytes:
    """Return the 32 bytes that a passkey signs to confirm or reject a decision.

    `answer`: `confirm` or `reject`. `statement`: the hash of the facts shown, in hex. `nonce`: the fresh number.
    """
    signed = {"answer": answer, "kind": kind, "subject": subject, "statement": statement, "nonce": nonce}
    return chain.digest("passkey", chain.canonical(signed).encode())


def change_challenge(*, change: str, passkey: str, nonce: str) -> bytes:
    """Return the 32 bytes that an operator signs with an existing passkey to add or remove a passkey.

    `change`: the name of the event. `passkey`: the passkey to add or remove, in base64url.
    """
    return chain.digest(
        "passkey-change", chain.canonical({"change": change, "passkey": passkey, "nonce": nonce}).encode()
    )


class SignatureCheck:
    """The check of the passkeys' signatures in an event log. Call it with each event, in order.

    `whole`: whether the log begins with event 1. If not, passkeys may have been registered in earlier events. The
    signatures of such unknown passkeys are not checked.
    """

    def __init__(self, *, whole: bool = True) -> None:
        self._whole = whole
        self._known: defaultdict[str, set[str]] = defaultdict(set)  # the passkeys of each operator
        self._removal = ""  # id of the decision by which a passkey was just removed; the next event must name it

    def __call__(self, entry: chain.Entry) -> None:
        """Check one event. Raise Broken if a signature is wrong, or is missing although the operator had a passkey.

        The operator must sign approvals of other operators' proposals, and changes of the operator's own passkeys.
        Operators can also decide to remove another operator's passkeys. The event after the removal must then name this
        decision.

        After an error, the check can continue with the next event. A change of passkeys counts even if it is reported.
        """
        removal, self._removal = self._removal, ""
        try:
            self._check_signature(entry)
        finally:
            if entry.action in CHANGES and isinstance(passkey := entry.data.get("passkey"), str):
                known = self._known[entry.subject]
                (known.add if entry.action == REGISTERED else known.discard)(passkey)
        if removal and entry.data.get("decision") != removal:
            raise chain.Broken(
                entry.seq, "does not reference the decision that removed a passkey in the previous event"
            )

    def _check_signature(self, entry: chain.Entry) -> None:
        data, known = entry.data, self._known[entry.subject if entry.action in CHANGES else entry.actor]
        if entry.action in CHANGES:
            if "decision" in data:
                self._removal = data["decision"]
            elif known:
                signed = change_challenge(change=entry.action, passkey=data["passkey"], nonce=_nonce(data, "proof"))
                self._check(entry, data.get("proof"), known, signed)
        elif entry.action in _ANSWERS and ("passkey" in data or (known and _needs_signature(entry))):
            signed = challenge_of(
                answer=_ANSWERS[entry.action],
                kind=data["kind"],
                subject=entry.subject,
                statement=data["statement"],
                nonce=_nonce(data, "passkey"),
            )
            self._check(entry, data.get("passkey"), known, signed)

    def _check(self, entry: chain.Entry, proof: Any, known: Iterable[str], challenge: bytes) -> None:
        """Raise Broken unless one of the known passkeys has signed the challenge.

        If the log does not begin with event 1, signatures of unknown passkeys are not checked.
        """
        try:
            given = msgspec.convert(proof, Proof)
            passkeys = (AttestedCredentialData(websafe_decode(encoded)) for encoded in known)
            found = [passkey for passkey in passkeys if websafe_encode(passkey.credential_id) == given.credential]
            if not found and not self._whole:
                return
            client_data = CollectedClientData(websafe_decode(given.client_data))
            signed = websafe_decode(given.authenticator_data) + client_data.hash
            found[0].public_key.verify(signed, websafe_decode(given.signature))
        except (ValueError, TypeError, IndexError, InvalidSignature) as error:
            added = ", and adds a passkey whose later signatures are not reported" if entry.action == REGISTERED else ""
            raise chain.Broken(entry.seq, f"has no valid signature by a passkey of {entry.actor}{added}") from error
        if client_data.challenge != challenge:
            raise chain.Broken(entry.seq, "the operator's passkey signed something other than what this event records")


def _needs_signature(entry: chain.Entry) -> bool:
    """Return whether the event is the approval of another operator's proposal."""
    return entry.action == "decision.taken" and bool(entry.data.get("proposed_by"))


def _nonce(data: Mapping[str, Any], name: str) -> str:
    proof = data.get(name)
    return str(proof.get("nonce", "")) if isinstance(proof, dict) else ""
