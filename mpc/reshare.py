"""Resharing: a new quorum, or the same one, gets new shares of a key.

See cryptography.md, section 10, and lifecycle.md, step 1. Dealers are the old parties that deal sub-shares.
The set-up prepares oblivious transfers between two parties. Only ECDSA needs it, so other schemes skip rounds 3 and 4.

    0   hello       all: parameters and fresh keys; dealers: proof of the old share
    1   broadcast   dealers: commitment to a polynomial, PROMISED receipt; all: the key's recovery kits
    2   broadcast   dealers: opening of the commitment; all: hash of round 1's broadcasts (echo)
        private     dealers to new parties: sub-share and chain code; new parties to each other: key for the set-up
    3   private     new parties to each other: answer in the set-up, echo
    4   private     new parties to each other: last message of the set-up
    5   broadcast   new parties: digest of the result, proof of the new share

With its PROMISED receipt, a dealer promises no longer to take part in earlier attempts at a reshare.

The new parties must store and prove their shares before any party votes to delete the old ones. They must not sign with
the new shares before the reshare is complete.
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from mpc.attempt import (
    HelloComplete,
    check_expectations,
    complete_hellos,
    expected_constant_terms,
    unproved_parties,
    verify_hellos,
)
from mpc.channel import Session
from mpc.dealing import Dealing, check_deals, mask_chain_code
from mpc.errors import Abort, Malformed
from mpc.findings import Findings
from mpc.group import Point
from mpc.hashing import TH
from mpc.hello import HelloRound, exchange_hellos, hello_session
from mpc.identity import Identity
from mpc.outcome import check_outcomes, make_outcome, sum_sub_shares
from mpc.protocol import Checkpoint, Protocol, Rng, scoped
from mpc.quorums import ReshareConfig, accepts_hello, make_hello
from mpc.schemes import scheme_of
from mpc.secret import Confidential, Secret
from mpc.setup import PairSetup, answer_setups, finish_setups
from mpc.shares import PairState, Share, chain_code_hash
from mpc.sharing import evaluate, lagrange, ranks
from mpc.statements import (
    ReshareStatement,
    dealer_openings,
    joint_polynomial,
    make_preimage,
    named_kits,
    verify_preimage,
)
from mpc.wire import Deal, Outcome, Promise, Puncturing, ReshareDeal, ReshareOpening

__all__ = [
    "HelloComplete",
    "Promises",
    "ReshareConfig",
    "ReshareResult",
    "ReshareStatement",
    "reshare",
    "verify_hellos",
    "verify_preimage",
]


@dataclass(frozen=True)
class Promises(Checkpoint):
    """The checkpoint after round 1, with the signed promise (PROMISED receipt) of each dealer.

    The dealers promise no longer to take part in earlier attempts. The driver verifies and stores the receipts. It can
    stop the reshare by throwing an exception into the generator.

    ``kits``: the verified certificate of each recovery kit that a participant has named, by the kit's id. The driver
    records them durably. It stops the reshare if its operators have approved it without knowing one of them.
    """

    receipts: dict[bytes, bytes]
    kits: dict[bytes, bytes] = field(default_factory=dict)


@dataclass(frozen=True, eq=False)
class ReshareResult(Confidential):
    """The result of a reshare at one party.

    ``share``: the new share, or None for a departing party. ``preimage``: the encoded public record of the reshare,
    whose hash is ``digest``. ``rules``: the policies that a joining party has received, by dealer.
    """

    rid: bytes
    k: int
    gid_new: bytes
    share: Share | None
    pairs: dict[bytes, PairState]
    digest: bytes
    preimage: bytes
    rules: dict[bytes, bytes]


def reshare(me: Identity, config: ReshareConfig, old: Share | None, rng: Rng) -> Protocol[ReshareResult]:
    """Run one attempt at a reshare. Raises ValueError if config, share and identity contradict each other.

    Yields the checkpoints ``HelloComplete`` after the hello round and ``Promises`` after round 1. Raises
    ParameterMismatch if the parties' parameters differ, and Abort for a failure without a known culprit. A Blame has
    ``evidence`` for a wrong sub-share, and ``ban`` for inconsistent oblivious transfers.
    """
    old_quorum = config.description(me.public, old)
    if old is not None:
        rng.absorb(old.secret.reveal())
    dealt = old if config.deals else None
    hello_round = yield from exchange_hellos(
        me,
        lambda nonce, ephemeral: make_hello(me, config, old_quorum, nonce, ephemeral, dealt),
        hello_session(config.room, 0),
        config.size,
        rng,
        lambda sender, hello: accepts_hello(config, old_quorum, sender, hello),
    )
    complete = complete_hellos(hello_round.hellos, hello_round.bodies)
    complete = replace(complete, unproved=unproved_parties(me.public, config.room, complete, hello_round.hellos))
    receipt: bytes = yield complete
    if complete.unproved:
        raise Abort("a party of the old quorum has not proved its share")
    # Check the old quorum only after the driver has stored the attempt, so that this party can sign a FAILED receipt if
    # the check fails.
    check_expectations(config, complete, hello_round.hellos)
    party = _Party(hello_round, complete, dealt, config.rules, rng)
    return (yield from party.run(receipt, config.kits))


class _Party(Confidential):
    """One participant's side of a reshare, after the hello round."""

    def __init__(
        self, hello_round: HelloRound, complete: HelloComplete, old: Share | None, rules: bytes, rng: Rng
    ) -> None:
        self.me = hello_round.me
        self.hellos = hello_round.hellos
        self.complete = complete
        self.group = complete.group
        self.pairwise = scheme_of(complete.scheme).pairwise
        self.rng = rng
        self.session = Session(hello_round, complete.sid, ranks(complete.participants), rng)
        self.new_xs = ranks(complete.new_identities)
        self.x = self.new_xs.get(self.me.public)
        self.new_peers = tuple(peer for peer in complete.new_identities if peer != self.me.public)
        self.chain_code = old.chain_code if old else b""
        self.dealing = self._deal(old) if old else None
        self.setups: dict[bytes, PairSetup] = {}
        self.rules = rules
        self.received_rules: dict[bytes, bytes] = {}

    def _deal(self, old: Share) -> Dealing:
        """Return this dealer's random polynomial.

        Its constant term is the dealer's old share times the dealer's Lagrange coefficient. So the constant terms of
        all dealers add up to the private key.
        """
        xs = ranks(old.identities)
        weight = lagrange(self.group, old.x, [xs[dealer] for dealer in self.complete.dealers])
        return Dealing(
            self.group,
            self.complete.sid,
            self.me.public,
            self.complete.new_t,
            scoped(self.rng, "dealing"),
            constant=self.group.mul_add(weight, old.scalar),
        )

    def run(self, receipt: bytes, kits: tuple[bytes, ...]) -> Protocol[ReshareResult]:
        """Run rounds 1 to 5. ``receipt``: this party's signed promise (PROMISED), or b"" if it does not deal."""
        session, complete = self.session, self.complete
        commitment = self.dealing.commitment if self.dealing else b""
        round_1 = yield from session.exchange(
            1, broadcast=Promise(commitment=commitment, receipt=receipt, kits=kits), broadcasters=session.others
        )
        promises = round_1.broadcasts(Promise)
        self._check_promises(promises)
        receipts = {dealer: promises[dealer].receipt for dealer in complete.dealers}
        yield Promises(receipts, named_kits(promises, complete.public_key))

        if self.x is not None and self.pairwise:
            self.setups = {peer: self._start_setup(peer, self.x) for peer in self.new_peers}
        echo = session.echo
        round_2 = yield from session.exchange(
            2,
            broadcast=ReshareOpening(echo=echo, opening=self.dealing.opening if self.dealing else None),
            private=self._deals(),
            broadcasters=session.others,
            senders={*complete.dealers, *(self.new_peers if self.pairwise else ())} if self.x is not None else (),
        )
        published = round_2.broadcasts(ReshareOpening)
        openings = dealer_openings(promises, {party: message.opening for party, message in published.items()})
        points, feldman = joint_polynomial(
            self.group,
            session.sid,
            complete.new_t,
            expected_constant_terms(self.group, complete.old_identities, complete.public_shares, complete.dealers),
            self.group.decode(complete.public_key),
            {dealer: promises[dealer].commitment for dealer in complete.dealers},
            openings,
        )
        session.check_echo(echo, {party: message.echo for party, message in published.items()})
        preimage = make_preimage(complete, self.hellos, round_1.signed, round_2.signed)
        digest = TH("digest/reshare", preimage)
        public_shares = {party: evaluate(self.group, feldman, x) for party, x in self.new_xs.items()}
        if self.x is None:
            yield from self._finish(digest, public_shares, None)
            return self._result(digest, preimage, None, {})

        private = round_2.privates(ReshareDeal)
        deals = self._check_private(self.x, private)
        shares = check_deals(session, self.group, self.x, points, deals, round_2.frames)
        secret = sum_sub_shares(self.group, shares.values(), feldman, self.x)
        puncturings = (yield from self._set_up(private)) if self.pairwise else {}
        yield from self._finish(digest, public_shares, secret)
        gid = TH("gid", digest)
        sealed = Secret(self.group.encode_scalar(secret))
        share = Share(
            complete.scheme, gid, complete.new_t, complete.new_identities, self.x, sealed, feldman, self.chain_code
        )
        return self._result(digest, preimage, share, finish_setups(self.setups, gid, puncturings))

    def _start_setup(self, peer: bytes, x: int) -> PairSetup:
        draw = scoped(self.rng, f"pair/{peer.hex()}")
        return PairSetup(self.session.sid, x, peer, self.new_xs[peer], draw)

    def _result(
        self, digest: bytes, preimage: bytes, share: Share | None, pairs: dict[bytes, PairState]
    ) -> ReshareResult:
        complete = self.complete
        gid, rules = TH("gid", digest), self.received_rules
        return ReshareResult(complete.rid, complete.k, gid, share, pairs, digest, preimage, rules)

    def _check_promises(self, promises: Mapping[bytes, Promise]) -> None:
        findings = Findings()
        for party, promise in promises.items():
            with findings.checking(party):
                if len(promise.commitment) != (32 if party in self.complete.dealers else 0):
                    raise Malformed("a dealer sent no commitment, or another party sent one")
        findings.raise_if_any()

    def _deals(self) -> dict[bytes, ReshareDeal]:
        """Return this party's private messages of round 2, by receiver."""
        return {
            peer: ReshareDeal(
                deal=self._deal_to(self.dealing, peer) if self.dealing else None,
                setup=self.setups[peer].key if self.setups else None,
                rules=self.rules if peer not in self.complete.old_identities else b"",
            )
            for peer in self.new_peers
            if self.dealing or self.setups
        }

    def _deal_to(self, dealing: Dealing, peer: bytes) -> Deal:
        return mask_chain_code(self.session, self.me.public, peer, dealing.deal(self.new_xs[peer], self.chain_code))

    def _check_private(self, x: int, private: Mapping[bytes, ReshareDeal]) -> dict[bytes, Deal]:
        """Return the sub-share and chain code from every dealer, including this party if it deals.

        Raises Blame for a party whose message has a missing or unexpected part, or a wrong chain code.
        """
        findings, deals = Findings(), {}
        for peer, message in private.items():
            with findings.checking(peer):
                sets_up = self.pairwise and peer in self.new_xs
                if bool(message.deal) != (peer in self.complete.dealers) or bool(message.setup) != sets_up:
                    raise Malformed("a private message has a missing or an unexpected part")
                if message.deal:
                    deals[peer] = mask_chain_code(self.session, peer, self.me.public, message.deal)
                    stated = chain_code_hash(deals[peer].chain_code)
                    if not hmac.compare_digest(stated, self.complete.chain_code_hash):
                        raise Malformed("a dealer sent another chain code than that of the old quorum")
        findings.raise_if_any()
        if self.me.public not in self.complete.old_identities:
            self.received_rules = {peer: private[peer].rules for peer in deals}
        if self.dealing:
            deals[self.me.public] = self.dealing.deal(x, self.chain_code)
        self.chain_code = next(iter(deals.values())).chain_code
        return deals

    def _set_up(self, private: Mapping[bytes, ReshareDeal]) -> Protocol[dict[bytes, Puncturing]]:
        """Set up oblivious transfers with the other new parties. Return their last messages of the set-up."""
        keys = {peer: message.setup for peer, message in private.items() if message.setup}
        puncturings = yield from answer_setups(self.session, self.setups, keys)
        round_4 = yield from self.session.exchange(4, private=puncturings, senders=self.new_peers)
        return round_4.privates(Puncturing)

    def _finish(self, digest: bytes, public_shares: Mapping[bytes, Point], secret: int | None) -> Protocol[None]:
        """Run the last round (R5): new parties broadcast digest and proof of their share. All parties check both."""
        own = None if secret is None else make_outcome(self.group, secret, self.me.public, digest, self.rng.draw)
        round_5 = yield from self.session.exchange(5, broadcast=own, broadcasters=self.new_peers)
        check_outcomes(self.group, digest, public_shares, round_5.broadcasts(Outcome))
