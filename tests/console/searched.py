"""Rows for the tests of searches and exports: a key with one row in each list that shows it."""

import csv
import os
from io import StringIO
from typing import Any
from uuid import uuid4

from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from django.test import Client
from django.utils import timezone

from audit.models import Decision, Deletion, Event
from keys.models import ApiUser, KeyShare, ProtocolSession
from mpc.identity import encode_keygen_id
from peers.models import Peer, PeerParty
from reshare.models import Move, MovedKey, Reshare
from tests.audit.shown import statement
from tests.console.factories import event_about, session_of, share
from tests.console.pages import list_of
from tests.references import secp256k1


def decision_about(subject: Any, **fields: Any) -> Decision:
    usual = {"kind": "policy_of_key", "state": "expired", "statement": {}, "statement_hash": bytes(32)}
    return Decision.objects.create(subject=str(subject), **usual | fields)


def named_key(name: str) -> KeyShare:
    public = {"public_key": secp256k1.public_key(uuid4().int), "chain_code": os.urandom(32), "gid": os.urandom(32)}
    user, _ = ApiUser.objects.get_or_create(name="owner")
    return share(user, name=name, state="erased", activated_at=timezone.now(), **public)


def moved_key(name: str, company: str = "", **fields: Any) -> dict[Any, Any]:
    """Return a key's rows by model. The old share is that of `company`, and `fields` are the reshare's."""
    key, party, move = named_key(name), os.urandom(32), Move.objects.create()
    MovedKey.objects.create(move=move, share=key, new_parties=[], new_threshold=2, facts={"name": name})
    fields |= {"rid": os.urandom(32), "gid": key.gid, "k": 0, "public_key": key.public_key, "role": "departing"}
    fields |= {"old_threshold": 2, "new_threshold": 2, "deletions_required": 2, "began_at": key.created_at}
    reshare = Reshare.objects.create(user=key.user, identity=key.identity, old_share=key, **fields)
    holder = {"party": party, "keygen_id": encode_keygen_id(party), "own": False, "gid": key.gid}
    if company:
        pem = (
            generate_private_key(SECP256R1()).public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        )
        peer, _ = Peer.objects.get_or_create(name=company, defaults={"identity_key": pem.decode(), "letter_key": party})
        PeerParty.objects.create(party=party, peer=peer)
    return {
        KeyShare: key,
        Move: move,
        Reshare: reshare,
        Deletion: Deletion.objects.create(attempt=reshare.attempt, statement=statement(), **holder),
        Decision: decision_about(key.id),
        ProtocolSession: session_of(key, str(uuid4())),
        Event: Event.objects.get(seq=event_about(reshare.id)),
    }


def exported(client: Client, model: Any, **query: str) -> list[dict[str, str]]:
    answer = client.get(f"{list_of(model)}csv/", query)
    assert (answer.status_code, answer.streaming) == (200, True)
    return list(csv.DictReader(StringIO(answer.getvalue().decode("utf-8-sig"), newline="")))
