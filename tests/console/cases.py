"""One open decision of each kind, made by the product's own code, at the vertex alpha with the peers beta and delta."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any
from unittest.mock import patch

from django.test import override_settings
from django.utils import timezone

from audit import services as audit
from audit.models import Decision, Deletion, Holding
from keys import vertex_identity
from keys.models import (
    ApiUser,
    KeyShare,
    NamedAddress,
    Operator,
    PairState,
    PartyIdentity,
    Passkey,
    Policy,
    Renewal,
    ShareExport,
)
from keys.party_lists import PartyList, digits_of
from keys.policies.approvals import arguments_of, subject_of
from keys.policies.builtin import KINDS
from keys.policies.request import GuardedCall
from keys.safeguards import stopping
from mpc.identity import encode_keygen_id
from peers.models import Peer, PeerParty
from reshare.engine.deletions import open_row
from reshare.models import Move, MovedKey, Reshare, ShareReport
from reshare.orders import bulk_deletions
from reshare.services import move_keys
from tests.peers.made import new_keys, new_own_card, new_peer
from tests.transactions.ethereum_encoding import dynamic
from tests.wallets.pool import SENDER
from wallets.models import Payment

# The parties of alpha, beta, gamma and delta, and of a vertex that is not a peer.
PARTIES = {name: bytes([number] * 32) for number, name in enumerate("abgdx", 7)}
IDS = {name: encode_keygen_id(party) for name, party in PARTIES.items()}
PUBLIC_KEY, RID, GID = b"\2" + b"\xab" * 32, b"\x11" * 32, b"\x22" * 32
PAYEE = "0x" + "11" * 20
OPERATOR = "operator:operator"
BACKUPS = {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": "5c" * 32, "VERTEX_BACKUP_DIRECTORY": "/backups"}


def hexes(names: str) -> list[str]:
    return [PARTIES[name].hex() for name in names]


def new_key(name: str = "Hot wallet", **fields: Any) -> KeyShare:
    """Return a key of the API user treasury with the quorum 2 of alpha, beta, gamma."""
    user, _ = ApiUser.objects.get_or_create(name="treasury")
    identity, _ = PartyIdentity.objects.get_or_create(public=PARTIES["a"], defaults={"sealed_secret": b"s"})
    public = {"gid": GID, "threshold": 2, "public_key": PUBLIC_KEY, "parties": hexes("abg"), "state": "active"}
    secret = {"sealed_share": b"s", "data_key": "k", "chain_code": bytes(32)}
    return KeyShare.objects.create(user=user, identity=identity, scheme="ecdsa", name=name, **public | secret | fields)


def learn_peers() -> None:
    for name in ("beta", "gamma", "delta"):
        PeerParty.objects.create(party=PARTIES[name[0]], peer=new_peer(name))


def asked(kind: str, subject: Any, by: str = OPERATOR, **arguments: Any) -> Decision:
    return audit.request_decision(kind=kind, subject=str(subject), arguments=arguments, asked_by=by)


def call(key: KeyShare, kind: str, action: Any = None, *, peer: str = "", **request: Any) -> Decision:
    rule = policy("By hand", kind="operator_approval", parameters={"actions": [action]}).rules.get() if action else None
    made = GuardedCall(key, action or kind, {"key_id": str(key.id), **request}, peer=peer)
    return asked(kind, subject_of(made, rule), made.actor, **arguments_of(made, rule))


def reshare_call(key: KeyShare, new: str, threshold: int = 2, role: str = "existing") -> Decision:
    return call(key, "reshare", role=role, keygen_ids=[IDS[each] for each in new], new_threshold=threshold)


def policy(name: str, **rule: Any) -> Policy:
    made = Policy.objects.create(name=name)
    parameters = KINDS["ethereum"].validated({"max_value_per_day": str(66 * 10**16), "chain_ids": [1]})
    limit = {"kind": "ethereum", "parameters": parameters}
    made.rules.create(name=f"{name} rule", **rule or limit)
    return made


def reshare(key: KeyShare, new: str = "abd", **fields: Any) -> Reshare:
    """Return a reshare whose old parties have one day to vote."""
    attempt = {"rid": RID, "k": 1, "gid": GID, "public_key": PUBLIC_KEY, "began_at": timezone.now(), "vote_by": 86_400}
    quorums = {"old_parties": hexes("abg"), "old_threshold": 2, "new_parties": hexes(new), "new_threshold": 2}
    own = {"user": key.user, "identity": key.identity, "old_share": key, "role": "existing", "scheme": "ecdsa"}
    return Reshare.objects.create(**own, **attempt | quorums | {"state": "voting", "deletions_required": 2} | fields)


def ready_deletion(row: Reshare) -> Deletion:
    deletion = open_row(row, PARTIES["a"], row.old_share, map(bytes.fromhex, row.new_parties))
    Deletion.objects.filter(pk=deletion.pk).update(ready_at=timezone.now())
    return Deletion.objects.get(pk=deletion.pk)


def deletion(key: KeyShare, new: str = "abd", **fields: Any) -> Decision:
    return asked("deletion", ready_deletion(reshare(key, new, **fields)).pk)


def move(keys: list[KeyShare], new: str = "abd", listed: str = "bgd", **claimed: str) -> Decision:
    """Ask to move keys. The vertices in `listed` send party lists, under their letters unless `claimed` has a name."""
    vertex_identity.ensure_node()
    digits = {peer.name[0]: digits_of(peer.identity_key) for peer in Peer.objects.all()}
    lists = {
        each: PartyList(claimed.get(each, each), "u", digits.get(each, "00000"), frozenset({IDS[each]}))
        for each in listed
    }
    wanted: Any = [{"key_id": key.id, "keygen_ids": [IDS[each] for each in new], "new_threshold": 2} for key in keys]
    with patch.object(move_keys, "read_list", lists.get):
        made = move_keys.move_request(user=keys[0].user, keys=wanted, party_lists=list(lists))
    return Decision.objects.get(subject=str(made.id))


def changed(key: KeyShare, **fields: Any) -> KeyShare:
    KeyShare.objects.filter(id=key.id).update(**fields)
    return KeyShare.objects.get(id=key.id)


def _backups_destroyed(key: KeyShare) -> Decision:
    ShareExport.objects.create(share=key, caller="admin", kind="backup")
    made = move([key])
    Decision.objects.update(state="void")
    Move.objects.update(state="approved")
    MovedKey.objects.update(keeps_exports=True)
    ready_deletion(reshare(key, moved=MovedKey.objects.get()))
    return asked("backups_destroyed", made.subject, "system")


def _bulk_deletion(key: KeyShare) -> Decision:
    ready_deletion(reshare(key))
    return asked("bulk_deletion", bulk_deletions.select(Deletion.objects.all()).id)


def _schedule(key: KeyShare) -> Decision:
    changed(key, policy=(limits := policy("Limits")))
    return asked("refresh_schedule", str(limits.id), refresh_every_days=30, confirms_refresh=True)


def _remove_rule(key: KeyShare) -> Decision:
    changed(key, policy=(limits := policy("Limits")))
    return asked("remove_rule", f"{limits.id}:{limits.rules.get().id}")


def _token_decimals(key: KeyShare) -> Decision:
    token, _ = NamedAddress.objects.get_or_create(name="USDC", address="0x" + "35" * 20, chain="1", decimals=6)
    return asked("token_decimals", token.id)


def holding(key: KeyShare, name: str, kind: str, gid: bytes = b"\x33" * 32) -> Holding:
    PartyIdentity.objects.update(data_key="k")
    about = {"key_id": key.identity_id, "gid": gid, "origin": gid, "threshold": 2, "is_old": gid != GID}
    return Holding.objects.create(**about, party=PARTIES[name], kind=kind, since=timezone.now())


def payment(key: KeyShare, to: str = PAYEE, value: int = 10**18, data: bytes = b"", **fields: Any) -> Payment:
    """Return a signed version of a wallet's payment with nonce 7."""
    message, now = dynamic(to=bytes.fromhex(to[2:]), value=value, data=data), timezone.now()
    stored = {"chain": 1, "sender": SENDER, "nonce": 7, "message": message, "signed": message, "began_at": now}
    return Payment.objects.create(user=key.user, fingerprint=b"", due_at=now, **stored | fields)


def _lift_bans(key: KeyShare) -> Decision:
    PairState.objects.create(share=key, peer=PARTIES["b"], sealed=b"s", banned_at=timezone.now())
    return asked("lift_bans", key.id)


def _keystore_uncopied(key: KeyShare) -> Decision:
    changed(key, state="erased", sealed_share=None, data_key=None, erased_at="2020-01-01T00:00Z")
    return asked("keystore_uncopied", "2020-02-01")


def _vertex_found(key: KeyShare) -> Decision:
    lost = holding(key, "b", "share", b"\x55" * 32)
    Holding.objects.filter(id=lost.id).update(lost_at=timezone.now())
    return asked("vertex_found", lost.id)


def _carry(key: KeyShare) -> Decision:
    return asked("carry", reshare(changed(key, state="superseded"), state="committed", new_gid=b"\x33" * 32).id)


def _discard(key: KeyShare) -> Decision:
    parked = new_key(gid=b"\x33" * 32, state="parked")
    override = {"at": timezone.now().isoformat(), "holders": []}  # which stands in for the votes
    return asked("discard", reshare(key, state="aborted", new_share=parked, override=override).id)


def _override(key: KeyShare) -> Decision:
    row = reshare(key)
    for party in row.old_parties:
        ShareReport.objects.create(gid=row.gid, party=bytes.fromhex(party), state="missing")
    return asked("override", row.id)


def _waive(key: KeyShare) -> Decision:
    ShareReport.objects.create(gid=b"\x33" * 32, party=PARTIES["d"], state="missing")
    return asked("waive", reshare(key, new_gid=b"\x33" * 32).id)


@override_settings(**BACKUPS)
def _rescue(key: KeyShare) -> Decision:
    for name in "bg":
        ShareReport.objects.create(gid=key.gid, party=PARTIES[name], state="missing")
    return asked("rescue", reshare(key, new_share=new_key(gid=b"\x33" * 32, state="quarantined")).id)


def _remove_passkeys(key: KeyShare) -> Decision:
    viewer = Operator.objects.get(username="viewer")
    Passkey.objects.create(operator=viewer, name="laptop", credential=b"c")
    return asked("remove_passkeys", viewer.pk)


def _start(key: KeyShare) -> Decision:
    stopping.stop(actor="admin", reason="to be safe")
    return asked("start", stopping.SUBJECT)


def _peer(key: KeyShare) -> Decision:
    new_own_card()
    return asked("peer", "peer:bank", card=new_keys().card("A Bank"))


def _peers(key: KeyShare) -> Decision:
    new_own_card()
    return asked("peers", "bank,fund", cards={name: new_keys().card(name) for name in ("bank", "fund")})


def _resume_receipts(key: KeyShare) -> Decision:
    Peer.objects.filter(id=new_peer("omega").id).update(suspended_at=timezone.now(), suspended_by=OPERATOR)
    return asked("resume_receipts", "peer:omega")


def _resume_peer(key: KeyShare) -> Decision:
    Peer.objects.filter(name="beta").update(suspended_at=timezone.now() - timedelta(hours=1), suspended_by="admin")
    return asked("resume_peer", "peer:beta")


def _renewal(key: KeyShare) -> Decision:
    new_own_card()
    Renewal.objects.create(card=new_keys().card("alpha"), asked_by="admin", prepared_at=timezone.now())
    return asked("renewal", "vertex", was_stolen=True)


# For each kind, a function that asks for such a decision about this key.
MAKERS: dict[str, Callable[[KeyShare], Decision]] = {
    "call": lambda key: call(key, "call", "sign", peer="beta", msg="616263", hash_algo="sha256"),
    "export": lambda key: call(key, "export", export_to=IDS["b"]),
    "backup": lambda key: call(key, "backup"),
    "delete": lambda key: call(key, "delete"),
    "reshare": lambda key: reshare_call(key, "abd"),
    "deletion": deletion,
    "bulk_deletion": _bulk_deletion,
    "move": lambda key: move([changed(key, policy=policy("Limits"))]),
    "backups_destroyed": _backups_destroyed,
    "supersede": lambda key: asked("supersede", reshare(key).id),
    "carry": _carry,
    "agree": lambda key: asked("agree", reshare(key, conflicts=[[IDS["b"], "A", "B"]]).id),
    "discard": _discard,
    "waive": _waive,
    "override": _override,
    "policy_of_key": lambda key: asked(
        "policy_of_key", changed(key, policy=policy("Old")).id, policy_id=str(policy("Limits").id)
    ),
    "owner_of_key": lambda key: asked("owner_of_key", key.id, user_id=str(ApiUser.objects.create(name="payroll").id)),
    "policy_of_user": lambda key: asked("policy_of_user", key.user_id, policy_id=str(policy("Limits").id)),
    "token_decimals": _token_decimals,
    "remove_rule": _remove_rule,
    "refresh_schedule": _schedule,
    "share_backup": override_settings(**BACKUPS)(lambda key: asked("share_backup", key.id)),
    "automatic_backups": override_settings(**BACKUPS)(lambda key: asked("automatic_backups", "vertex")),
    "delete_backup_files": lambda key: asked("delete_backup_files", holding(key, "a", "automatic", b"\x55" * 32).id),
    "accept_unrecoverable": lambda key: asked("accept_unrecoverable", "all"),
    "rescue": _rescue,
    "let_act": lambda key: asked("let_act", changed(key, suspended=KeyShare.RESTORED, policy=policy("Limits")).id),
    "speed_up_payment": lambda key: asked("speed_up_payment", payment(key).id),
    "cancel_payment": lambda key: asked("cancel_payment", payment(key).id),
    "lift_bans": _lift_bans,
    "copies_destroyed": lambda key: asked("copies_destroyed", holding(key, "a", "backup").id),
    "keystore_uncopied": _keystore_uncopied,
    "vertex_lost": lambda key: asked("vertex_lost", holding(key, "g", "share").id),
    "vertex_found": _vertex_found,
    "share_stolen": lambda key: asked("share_stolen", holding(key, "g", "backup").id),
    "erasure_refused": lambda key: asked("erasure_refused", holding(key, "g", "share", b"\x56" * 32).id),
    "api_key": lambda key: asked("api_key", key.user_id),
    "operator_groups": lambda key: asked(
        "operator_groups", Operator.objects.get(username="viewer").pk, groups=["approver", "viewer"]
    ),
    "remove_passkeys": _remove_passkeys,
    "start": _start,
    "peer": _peer,
    "peers": _peers,
    "resume_peer": _resume_peer,
    "renewal": _renewal,
    "resume_receipts": _resume_receipts,
}
