"""The calls of every route by another user, the admin token and a single operator.

A new route is called by itself. If its requests need more than examples, add their values to `values_of`.
"""

import base64
import re

from django.utils import timezone

from audit.models import Decision, Holding
from keys import users
from keys.address_book.services import address_add
from keys.calls.sealed_secrets import ensure_box
from keys.models import ApiKey, KeyShare, Operation, Policy, Rule
from keys.notifications.webhooks.endpoints import endpoint_create
from keys.selectors import keygen_id
from mpc.identity import encode_keygen_id
from peers.models import Peer, StandingApproval
from reshare.ledger import files
from reshare.models import Move, Reshare
from tests.api import Api
from tests.console.cases import payment
from tests.peers.kits.made import enrolment
from tests.peers.made import new_keys, new_own_card
from tests.protected.requests import requests_for
from tests.reshare.ledger.kits import certificate, drills
from tests.transactions.bitcoin import samples
from tests.vertex.test_fuzz import PEM, POINTS
from transactions.bitcoin import Wallet
from vertex.authority import decider_of
from vertex.kits.custodians import fingerprint

URL = "https://rules.example/of-the-owner"
_INVALID = re.compile(r'"err_msg":"(\w+: |send either).*"err_type":"bad_(request|n_and_t)_params"')
_OF_ANOTHER_ROLE = re.compile('"err_type":"you_have_to_be_admin"|"err_msg":"this endpoint acts on behalf')


def ids_of(rows):
    return [str(each) for each in rows.values_list("pk", flat=True)]


def joining(share, own):
    """Return the key of a move by which a new party claims to join the key of this share."""
    old = [encode_keygen_id(bytes.fromhex(party)) for party in share.parties]
    quorums = {"keygen_ids": [keygen_id(share), keygen_id(own)], "new_threshold": 2, "old_keygen_ids": old}
    return {"key_id": str(own.id), "public_key": share.public_key.hex(), "old_threshold": 2, **quorums}


def add_requests(filled, intruder):
    """Store what users and operators have asked for. Return the intruder's new key."""
    owner, share = Api(users.api_key_create(user_id=filled.owner.id, actor="admin")[1]), filled.unprotected
    own, spare = (filled.sites.vertex.party(name, "ed25519").share for name in ("intruder", filled.owner.name))
    ensure_box()
    new_own_card()
    assert intruder.call("POST /moves", {"keys": [joining(filled.suspended, own)]}).status_code == 200
    assert owner.call("POST /moves", {"keys": [joining(filled.suspended, spare)]}).status_code == 200
    endpoint_create(url=URL, events=[], user=filled.owner, actor="admin")
    filled.address = address_add(name="Payroll", address="0x" + "11" * 20, actor="admin")
    filled.payment = payment(share)
    terms = {"scheme": "ed25519", "members": [], "threshold": 2, "keys_a_day": 1}
    StandingApproval.objects.create(peer=Peer.objects.get(name="b"), user=filled.owner, **terms)
    return own


def values_of(filled, own):
    """Return the values of parameters and fields by their names. `by route` has those for only some routes."""
    shares = [
        filled.left,
        filled.unprotected,
        *KeyShare.objects.filter(state__in=("retiring", "parked")),
        filled.suspended,
    ]
    key, others = filled.suspended, [encode_keygen_id(bytes.fromhex(each)) for each in filled.suspended.parties]
    one_of_each_kind = Holding.objects.filter(ended_at=None).order_by("kind", "party").distinct("kind", "party")
    policies = Policy.objects.exclude(name="Default policy")
    common = {
        "key_id": [str(own.id), key.public_key.hex(), *(str(share.id) for share in shares)],
        "key_ids": [[str(key.id)], [str(filled.unprotected.id)]],
        "keys": [[joining(key, own)]],
        "others_keygen_ids": [others],
        "parties": [["a", "b"]],
        "holder": ["b"],
        "key_share": [filled.backup],
        "psbt": [samples.text(samples.psbt(Wallet(POINTS["ecdsa"], bytes(32), False, "main")))],
        "format": [files.FORMAT],
        "policy_id": ids_of(policies),
        "rule_id": ids_of(Rule.objects.filter(kind="message_prefix")),
        "user_id": [str(filled.owner.id)],
        "api_key": ids_of(ApiKey.objects.filter(user=filled.owner)),
        "decision_id": ids_of(Decision.objects.filter(state="proposed")),
        "approval_id": ids_of(Decision.objects.filter(state="proposed")),
        "holding_id": ids_of(one_of_each_kind),
        "move_id": ids_of(Move.objects.all()),
        "plan_id": ids_of(Move.objects.all()),
        "kit_id": [filled.kit.header.id.hex()],
        "operation_id": ids_of(Operation.objects.order_by("-created_at")[:2]),
        "webhook_id": ids_of(filled.owner.webhooks),
        "address_id": [str(filled.address.id)],
        "standing_approval_id": ids_of(StandingApproval.objects.all()),
        "room_uuid": [filled.sites.vertex.room(3)],
        "refresh_every_days": [None, 365],
        "confirms_refresh": [True],
        "exports_destroyed": [True],
        "secret_id": ["none"],
        "chain_id": [1],
        "key": ["Treasury"],
        "hash": ["sha2-256"],
    }
    special = {
        "/reshares": {
            "name": [each.attempt for each in Reshare.objects.order_by("state", "created_at").distinct("state")]
        },
        "/peers/": {"name": ["b", "d"]},
        "/peers": {"name": ["e"], "card": [new_keys().card("e")]},
        "/wallets": {"payment": [str(filled.payment.id)]},
        "/decisions": {"policy_id": [], "user_id": []},
        "/policies/evaluate": {"action": ["delete"]},
        "/admin/policies/add-built-in-rule": {"kind": ["time_window"]},
        "/custodians": {name: [value] for name, value in enrolment().items()},
        "/custodian-challenges": {"public_key": [enrolment()["public_key"]]},
        "/ledger/drills": {"drills": [drills(filled.kit, 1)]},
        "/ledger/uncopied": {"before": [timezone.now().isoformat()]},
        "/address-book": {"name": ["Suppliers"], "address": ["0x" + "22" * 20]},
        "/admin/policies/add-external-rule": {"pubkey": [PEM], "url": [URL], "jwt_alg": ["ES256"]},
        "/admin/policies/set-default-user-policy": {"policy_id": [*common["policy_id"], None]},
        "/ed25519/reshare/new-party": {"expected_pubkey": [key.public_key.hex()], "kits": [common["kit_id"]]},
    }
    return common | {"by route": special}


def secrets_of(filled):
    """Return what only the owner and operators may read. Others may know public keys and keygen ids."""
    owner, kit = filled.owner, filled.kit
    shares, reshares = KeyShare.objects.filter(user=owner), Reshare.objects.filter(user=owner)
    raw = [kit.header.id, certificate(kit), *reshares.values_list("rid", flat=True)]
    raw += [each for pair in shares.exclude(gid=None).values_list("gid", "chain_code") for each in pair]
    rows = (shares, reshares, Holding.objects.all(), Policy.objects.all(), Decision.objects.filter(user_id=owner.id))
    return {
        *(owner.name, str(owner.id), "Treasury", URL, str(filled.payment.id)),
        *(each for found in (*rows, Move.objects.filter(user=owner), owner.operation_set) for each in ids_of(found)),
        *(each.name for model in (Policy, Rule) for each in model.objects.all()),
        *(fingerprint(each.key) for each in kit.header.custodians),
        *(text for each in raw for text in (each.hex()[:64], base64.b64encode(each).decode()[:40])),
    }


def _special(path, values):
    return next((each for start, each in values["by route"].items() if path.startswith(start)), {})


def call_all(filled, routes, callers, values):
    """Make each request as each caller, which has a token and may have a browser."""
    secrets = secrets_of(filled)
    requests = {route: list(requests_for(*route, values | _special(route[1], values))) for route in routes}
    for (method, path), made in requests.items():
        changes = decider_of(f"{method.upper()} {path}") is not None
        answers = []
        for name, (caller, browser) in callers.items():
            texts = []
            for route, body in made if changes or caller.user else made[:1]:  # operators may read everything
                with filled.trying(f"{name}: {route} {body}"):
                    texts.append(text := _call(caller, route, body))
                    if changes:
                        filled.approve_alone(caller, browser)
                shown = [each for each in secrets if caller.user and each in text and each not in f"{route} {body}"]
                filled.faults += [f"{route} shows another user {each}" for each in shown]
                is_repeated = browser is None and "err_type" in text and texts[-3:] == [text] * 3
                if _OF_ANOTHER_ROLE.search(text) or (is_repeated and not filled.is_thorough):
                    break
            answers += texts
        if all(_INVALID.search(each) or _OF_ANOTHER_ROLE.search(each) for each in answers):
            filled.faults.append(f"{method} {path} has got no valid request. Add values for it: {set(answers)}")


def _call(caller, route, body):
    text = caller.call(route, body, prefer="respond-async").getvalue().decode()
    return caller.call(route, body).text if "can't be async" in text else text
