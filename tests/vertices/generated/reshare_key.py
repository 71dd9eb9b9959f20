"""Generates a key at a, b and c, replaces c with d, and signs, all with a client from openapi-python-client."""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TypeVar
from uuid import UUID, uuid4

from generated import AuthenticatedClient, models
from generated.api.admin import get_admin_create_user
from generated.api.audit import get_audit_events
from generated.api.decisions import get_decisions
from generated.api.ecdsa import (
    get_ecdsa_create,
    post_ecdsa_keygen,
    post_ecdsa_reshare_departing_party,
    post_ecdsa_reshare_existing_party,
    post_ecdsa_reshare_new_party,
    post_ecdsa_sign,
)
from generated.api.keys import get_keys_key_id, post_keys_key_id_approve_reshare
from generated.api.reshares import post_reshares_name_confirm_deletion
from generated.api.wallets import post_wallets_ethereum_chain_id

T = TypeVar("T")


@dataclass
class Party:
    admin: AuthenticatedClient
    user: AuthenticatedClient
    key_id: UUID
    keygen_id: str


def expect(kind: type[T], response: object) -> T:
    assert isinstance(response, kind), response
    return response


def new_party(url: str, token: str) -> Party:
    admin = AuthenticatedClient(url, token)
    account = expect(models.NewUserAnswer, get_admin_create_user.sync(client=admin))
    user = AuthenticatedClient(url, expect(str, account.api_key))
    key = expect(models.NewKeyAnswer, get_ecdsa_create.sync(client=user))
    return Party(admin, user, key.key_id, key.keygen_id)


def key_of(party: Party) -> models.KeyDetailAnswer:
    return expect(models.KeyDetailAnswer, get_keys_key_id.sync(party.key_id, client=party.user))


a, b, c, d = (new_party(url, token) for url, token in json.loads(os.environ["VERTICES"]))
keygen_room, reshare_room, sign_room = uuid4(), uuid4(), uuid4()


def keygen(party: Party) -> None:
    ids = [each.keygen_id for each in (a, b, c)]
    body = models.KeygenRequest(
        key_id=party.key_id, room_uuid=keygen_room, room_size=3, keygen_ids=ids, num_parties=3, threshold=2
    )
    expect(models.KeygenAnswer, post_ecdsa_keygen.sync(client=party.user, body=body))


def approve(party: Party) -> None:
    body = models.ReshareApprovalRequest(keygen_ids=[each.keygen_id for each in (a, b, d)], new_threshold=2)
    response = post_keys_key_id_approve_reshare.sync(party.key_id, client=party.admin, body=body)
    expect(models.DecisionDetailAnswer, response)


def reshare(party: Party) -> None:
    ids = [each.keygen_id for each in (a, b, d)]
    body = models.ReshareRequest(
        key_id=party.key_id, room_uuid=reshare_room, room_size=4, keygen_ids=ids, new_threshold=2, old_threshold=2
    )
    response: object
    if party is d:
        response = post_ecdsa_reshare_new_party.sync(
            client=d.user, body=models.JoiningRequest.from_dict(body.to_dict())
        )
    elif party is c:
        response = post_ecdsa_reshare_departing_party.sync(client=c.user, body=body)
    else:
        response = post_ecdsa_reshare_existing_party.sync(client=party.user, body=body)
    party.key_id = expect(models.KeyIdAnswer, response).key_id


def confirm(party: Party) -> None:
    while not (waiting := expect(models.DecisionListAnswer, get_decisions.sync(client=party.user)).waiting_deletions):
        time.sleep(0.2)
    vote = models.VoteRequest(statement_hash=waiting[0].statement_hash)
    expect(
        models.ReshareAnswer, post_reshares_name_confirm_deletion.sync(waiting[0].rid, client=party.admin, body=vote)
    )


def sign(party: Party) -> str:
    body = models.EcdsaSignRequest(
        key_id=party.key_id, room_uuid=sign_room, room_size=2, msg=b"hello".hex(), hash_algo=models.HashAlgoEnum.SHA256
    )
    return expect(models.SignatureAnswer, post_ecdsa_sign.sync(client=party.user, body=body)).der


with ThreadPoolExecutor(4) as pool:
    list(pool.map(keygen, (a, b, c)))
    public_key = key_of(a).public_key
    list(pool.map(approve, (a, b, c)))
    list(pool.map(reshare, (a, b, c, d)))
    list(pool.map(confirm, (a, b)))
    while [key_of(party).state.value for party in (a, c, d)] != ["active", "erased", "active"]:
        time.sleep(0.2)
    signature, _ = pool.map(sign, (a, d))

expect(models.EventListAnswer, get_audit_events.sync(client=a.admin))  # this sends the document's defaults
call = models.PostWalletsEthereumChainIdBodyType0(jsonrpc="2.0", id=1, method="eth_chainId")
reply = post_wallets_ethereum_chain_id.sync("1", client=a.user, body=call)
chain = expect(models.PostWalletsEthereumChainIdResponse200Type0, reply).result
print(json.dumps({"public_key": public_key, "signature": signature, "chain": chain}))
