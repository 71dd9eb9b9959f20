"""Reshare attempts for tests. A simulator runs each protocol only once for all tests, to save time.

All parties are on one vertex and have all receipts.
"""

from dataclasses import dataclass
from functools import cache
from typing import Any

from audit.models import Event
from keys import clock
from keys.models import ApiUser, KeyShare, PartyIdentity, ProtocolSession, Receipt
from keys.receipts import receipts
from keys.shares.erasure import share_key_exists
from keys.shares.storage import associated_data, share_row_from_journal, share_store
from keystore import keystore
from mpc.identity import Identity
from mpc.reshare import HelloComplete, ReshareResult
from reshare.engine.executor import advance
from reshare.engine.snapshot import Snapshot, take_snapshots
from reshare.models import Reshare
from tests.decided import abort, confirm, decide
from tests.mpc.simulator import Network, identity, key, reshare_parties

OLD = "abc"


def take_snapshot(party: bytes, gid: bytes) -> Snapshot:
    """Return the snapshot of one party and one generation of shares."""
    return take_snapshots([(party, gid)])[0]


@cache
def simulated_reshare(new: str, new_t: int, number: int = 0) -> tuple[HelloComplete, dict[bytes, ReshareResult]]:
    """Simulate a reshare of the 2-of-3 key of parties a, b and c. A new `number` gives a new attempt."""
    network = Network()
    names = "".join(sorted({*OLD, *new}))
    special = {name: {"highest_k": number} for name in OLD}
    outcomes = network.run(reshare_parties(key(OLD, 2), names, new, new_t, special=special))
    assert all(isinstance(outcome, ReshareResult) for outcome in outcomes.values()), outcomes
    hello = next(c for c in network.checkpoints[identity("a").public] if isinstance(c, HelloComplete))
    return hello, outcomes


def public(name: str) -> bytes:
    return identity(name).public


def seal_identity(one: Identity) -> PartyIdentity:
    ref = keystore().keys.make()
    sealed = keystore().keys.wrap(ref, one.reveal(), associated_data("identity/1", one.public))
    return PartyIdentity.objects.create(public=one.public, sealed_secret=sealed, data_key=ref)


@dataclass
class Attempt:
    """One attempt to reshare the 2-of-3 key of parties a, b and c. Its methods act for the parties.

    Call `old_quorum` first, which creates this key.
    """

    new: str = "abc"
    new_t: int = 2
    number: int = 0

    @property
    def all_names(self) -> str:
        return "".join(sorted({*OLD, *self.new}))

    @property
    def hello(self) -> HelloComplete:
        return simulated_reshare(self.new, self.new_t, self.number)[0]

    @property
    def rid(self) -> bytes:
        return self.hello.rid

    def result(self, name: str) -> ReshareResult:
        return simulated_reshare(self.new, self.new_t, self.number)[1][public(name)]

    def row(self, name: str) -> Reshare:
        return Reshare.objects.select_related("old_share", "new_share__identity", "identity", "session", "user").get(
            identity__public=public(name), rid=self.rid
        )

    def begin(self, names: str | None = None) -> None:
        """Create the parties' rows as they are once all hello messages have been exchanged."""
        for name in names or self.all_names:
            row_identity = PartyIdentity.objects.filter(public=public(name)).first() or seal_identity(identity(name))
            user, _ = ApiUser.objects.get_or_create(name=name)
            old = KeyShare.objects.filter(identity=row_identity, gid=self.hello.gid).first()
            joins = None
            if old is None:
                joins = KeyShare.objects.create(user=user, identity=row_identity, scheme="ecdsa")
            role = "joining" if old is None else "existing" if name in self.new else "departing"
            Reshare.objects.create(
                user=user,
                identity=row_identity,
                role=role,
                state="running",
                run="hello",
                old_share=old,
                new_share=joins,
                scheme="ecdsa",
                rid=self.hello.rid,
                k=self.hello.k,
                gid=self.hello.gid,
                public_key=self.hello.public_key,
                old_parties=[party.hex() for party in self.hello.old_identities],
                old_threshold=self.hello.old_t,
                new_parties=[party.hex() for party in self.hello.new_identities],
                new_threshold=self.hello.new_t,
                deletions_required=self.hello.d,
                store_by=120,
                vote_by=600_000,
                hello_at=clock.now(),
                began_at=clock.now(),
                hellos=self.hello.hellos,
            )

    def end_protocol(self, names: str | None = None) -> None:
        """End the protocol with success for these parties. Their new shares are not stored yet."""
        for name in names or self.all_names:
            result = self.result(name)
            receipts.store_statement(subject=self.rid, digest=result.digest, preimage=result.preimage)
            Reshare.objects.filter(id=self.row(name).id).update(
                run="through", digest=result.digest, new_gid=result.gid_new
            )

    def advance(self, names: str | None = None, *, times: int = 1) -> None:
        """Let each party perform all steps that are due, with the result of its protocol."""
        for name in (names or self.all_names) * times:
            advance(public(name), self.hello.gid, results={self.rid: self.result(name)})

    def run_until_promised(self) -> "Attempt":
        """Begin the attempt, and let the old parties promise to deal."""
        self.begin()
        self.advance()
        return self

    def run_until_stored(self) -> "Attempt":
        """Run the attempt until all parties have stored their new shares and can vote."""
        self.run_until_promised()
        self.end_protocol()
        self.advance()
        return self

    def confirm(self, names: str) -> None:
        for name in names:
            confirm(self.row(name))

    def confirm_and_settle(self, names: str) -> None:
        self.confirm(names)
        self.settle()

    def decide(self, kind: str, names: str) -> None:
        """Make an operator's decision about the attempt at each of these parties.

        Fail if a decision does not take effect immediately.
        """
        for name in names:
            assert decide(kind, self.row(name).id, "admin")

    def abort(self, names: str) -> None:
        for name in names:
            abort(self.row(name))

    def settle(self) -> None:
        """Advance all parties until nothing changes."""
        before = None
        while (mark := _fingerprint()) != before:
            before = mark
            self.advance()

    def snapshot(self, name: str) -> Snapshot:
        return take_snapshot(public(name), self.hello.gid)

    def receipt_kinds(self, name: str) -> list[str]:
        """Return the kinds of all receipts that this party has signed about the attempt, in order."""
        return [receipt.kind for _, receipt in receipts.find(self.rid) if receipt.party == public(name)]

    def new_state(self, name: str) -> str | None:
        share = self.row(name).new_share
        return str(share.state) if share is not None else None


def signed_receipt(attempt: Attempt, name: str, kind: str, **changed: Any) -> bytes:
    """Sign a receipt about an attempt as this party, and return it. The party's journal does not record the receipt."""
    fields: dict[str, Any] = {
        "subject": attempt.rid,
        "gid": attempt.hello.gid,
        "k": attempt.hello.k,
        "digest": attempt.result("a").digest,
    }
    return receipts.issue(identity(name), kind=kind, **fields | changed)


def old_states() -> list[str]:
    """Return the states of the old shares of a, b and c."""
    return [str(old_share(name).state) for name in OLD]


def old_share(name: str) -> KeyShare:
    gid = key(OLD, 2)[public(name)].gid
    return KeyShare.objects.select_related("identity").get(identity__public=public(name), gid=gid)


def old_quorum() -> None:
    """Create the 2-of-3 key of parties a, b and c, with active shares."""
    for name in OLD:
        result = key(OLD, 2)[public(name)]
        user, _ = ApiUser.objects.get_or_create(name=name)
        row = KeyShare.objects.create(user=user, identity=seal_identity(identity(name)), scheme="ecdsa")
        record = share_store(share=row, opened=result.share, pairs=result.pairs, digest=result.digest, extra={})
        share_row_from_journal(record)
        KeyShare.objects.filter(id=row.id).update(state="active")


def new_share() -> KeyShare:
    """Create the key of parties a, b and c, and return the share of party a."""
    old_quorum()
    return old_share("a")


def check_invariants(*attempts: Attempt) -> None:
    """Check that the key is not lost, at most one quorum can sign, and no share was erased without a commit."""
    living = sum(share_key_exists(old_share(name)) for name in OLD)
    stored = {attempt.rid: _stored(attempt) for attempt in attempts}
    active = [attempt for attempt in attempts if "active" in _new_states(attempt)]
    assert living >= 2 or any(stored[a.rid] == len(a.new) for a in attempts), "I1: the key is lost"
    assert not active or living <= 1, "I2: two quorums can sign"
    assert len(active) <= 1, "I2: two attempts are complete"
    for attempt in active:
        assert "discarded" not in _new_states(attempt), "I3: two outcomes"
    if living < 3:
        votes = [[name for name in OLD if "CONFIRMED" in attempt.receipt_kinds(name)] for attempt in attempts]
        assert any(len(names) >= 2 for names in votes), "I5: erased without a commit"
    assert not ProtocolSession.objects.exists()


def _fingerprint() -> tuple[Any, ...]:
    return (
        Receipt.objects.count(),
        Event.objects.count(),
        list(Reshare.objects.values_list("id", "state", "old_share__state", "new_share__state").order_by("id")),
    )


def _new_states(attempt: Attempt) -> list[str]:
    rows = Reshare.objects.filter(rid=attempt.rid, new_share__isnull=False)
    return [str(state) for state in rows.values_list("new_share__state", flat=True)]


def _stored(attempt: Attempt) -> int:
    gid = attempt.result("a").gid_new
    shares = KeyShare.objects.select_related("identity").filter(gid=gid)
    return sum(share_key_exists(share) for share in shares)
