"""The parameters of one attempt at a reshare, computed from the first message (hello) of every participant.

The old quorum has n parties, and any t of them can sign. The code uses these names (lifecycle.md):

    gid  id of a generation of shares: all shares made in one key generation or reshare
    k    number of the attempt; each generation begins again with 1
    rid  id of the attempt
    d    number of old parties that must delete their shares
    f    number of malicious old parties that the attempt tolerates: d − (n − t + 1)
    p    minimum number of old parties that deal sub-shares to the new parties: t + f
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from mpc.envelope import frame_of, open_body, pack_bodies, unpack_bodies, version_of
from mpc.errors import Abort, Malformed, ParameterMismatch
from mpc.group import Group, Point
from mpc.hashing import TH
from mpc.hello import config_hash, hello_session, merge_fields, session_id
from mpc.params import READABLE, RESHARE_PROTOCOLS, VERSION
from mpc.protocol import Checkpoint
from mpc.quorums import DEALS, ReshareConfig, deletions_range, description_in, proves_old_share, verify_description
from mpc.schemes import group_of, scheme_of
from mpc.shares import check_quorum
from mpc.sharing import interpolate, lagrange, ranks
from mpc.wire import MAX_K, MAX_K_STEP, Description, Hello, Participant, ReshareExtra, ReshareFields, decode

# The parties need not agree on these. A deadline only lets its party vote to abort, which it may do at any time.
_DEADLINES = ("store_by", "vote_by")


@dataclass(frozen=True)
class HelloComplete(Checkpoint):
    """The checkpoint after the hello round of a reshare, with the parameters of this attempt.

    The driver stores the attempt durably. If this party is a dealer (an old party that deals sub-shares), the driver
    then passes back the party's signed PROMISED receipt: the promise no longer to take part in earlier attempts. For
    any other party it passes back ``b""``.

    ``hellos``: all signed hellos, which prove to other parties that the attempt exists. ``unproved``: the result of
    `unproved_parties`. If there are any, the driver must not promise, and the protocol aborts.
    """

    rid: bytes
    k: int
    sid: bytes
    d: int
    new_identities: tuple[bytes, ...]
    new_t: int
    participants: tuple[bytes, ...]
    dealers: tuple[bytes, ...]
    receipts: dict[bytes, tuple[bytes, ...]]
    hellos: bytes
    old: Description
    fields: ReshareFields
    unproved: tuple[bytes, ...] = ()

    @property
    def gid(self) -> bytes:
        """The id of the generation of shares that the old quorum holds."""
        return self.old.gid

    @property
    def scheme(self) -> str:
        return self.old.scheme

    @property
    def old_identities(self) -> tuple[bytes, ...]:
        """The identities of the parties in the old quorum, sorted."""
        return self.old.identities

    @property
    def old_t(self) -> int:
        return self.old.t

    @property
    def public_key(self) -> bytes:
        """The public key, as the scheme's group encodes it."""
        return self.old.public_key

    @property
    def public_shares(self) -> tuple[bytes, ...]:
        """The public shares (share·G) of the old parties, in the order of ``old_identities``."""
        return self.old.public_shares

    @property
    def chain_code_hash(self) -> bytes:
        return self.old.chain_code_hash

    @property
    def f(self) -> int:
        """The number of malicious old parties that the attempt tolerates."""
        return self.d - (len(self.old_identities) - self.old_t + 1)

    @property
    def p(self) -> int:
        """The least number of old parties that must deal sub-shares to the new parties."""
        return self.old_t + self.f

    @property
    def group(self) -> Group:
        return group_of(self.scheme)


def expected_constant_terms(
    group: Group, old_identities: tuple[bytes, ...], public_shares: tuple[bytes, ...], dealers: Collection[bytes]
) -> dict[bytes, Point]:
    """Return the first Feldman point that each dealer must publish. With these points the reshare keeps the same key.

    The point is the dealer's public share, multiplied by the dealer's Lagrange coefficient.
    """
    xs, shares = ranks(old_identities), dict(zip(old_identities, public_shares, strict=True))
    dealing = [xs[dealer] for dealer in dealers]
    return {
        dealer: group.mul_public(group.decode(shares[dealer]), lagrange(group, xs[dealer], dealing))
        for dealer in dealers
    }


def complete_hellos(hellos: Mapping[bytes, Hello], bodies: tuple[bytes, ...], version: int = VERSION) -> HelloComplete:
    """Compute the parameters of the attempt from all hellos. Every party gets the same result.

    Raises ParameterMismatch if the stated parameters or roles contradict each other. Raises Abort if the attempt can't
    begin, for example because a new party is missing.
    """
    extras = {party: decode(ReshareExtra, hello.extra) for party, hello in hellos.items()}
    fields = merge_fields(hellos, ReshareFields, may_differ=_DEADLINES)
    old = description_in(fields)
    if old is None:
        raise Abort("no party in the room knows the old quorum")
    public_shares = _check_description(old)
    _check_sorted_quorum("new", fields.new_t, fields.new_identities)
    allowed = deletions_range(len(old.identities), old.t)
    # Stored hellos of version 1 may all lack deletions_required. Then the default applies.
    d = allowed.start if fields.deletions_required is None else fields.deletions_required
    if d not in allowed:
        raise Abort("deletions_required is out of range for the old quorum")
    fields.deletions_required = d

    if missing := set(fields.new_identities) - set(hellos):
        raise Abort(f"{len(missing)} parties of the new quorum are not in the room")
    dealers = []
    for party, hello in hellos.items():
        role, deals = hello.role.removesuffix(DEALS), hello.role.endswith(DEALS)
        if role != _role(party, old.identities, fields.new_identities) or (deals and role == "joining"):
            raise ParameterMismatch("role")
        dealers += [party] if deals else []
    # Ignore the attempt numbers that joining parties state. A malicious joining party could state the highest
    # possible number, and then no further attempt could begin.
    k = _next_k([extra.highest_k for party, extra in extras.items() if party in old.identities])
    sid = attempt_sid(fields, k, hellos, version)
    complete = HelloComplete(
        rid=TH("rid", sid),
        k=k,
        sid=sid,
        d=d,
        new_identities=fields.new_identities,
        new_t=fields.new_t,
        participants=tuple(sorted(hellos)),
        dealers=tuple(sorted(dealers)),
        receipts={party: extra.receipts for party, extra in extras.items()},
        hellos=pack_bodies(bodies),
        old=old,
        fields=fields,
    )
    if len(dealers) < complete.p:
        raise Abort(f"{len(dealers)} old parties deal, {complete.p} are needed")
    old_xs = ranks(old.identities)
    group = complete.group
    dealing = {old_xs[dealer]: public_shares[dealer] for dealer in dealers}
    if interpolate(group, dealing) != group.decode(old.public_key):
        raise Abort("the old quorum's public shares do not belong to its public key")
    return complete


def attempt_sid(
    fields: ReshareFields, k: int, hellos: Mapping[bytes, Hello | Participant], version: int = VERSION
) -> bytes:
    """Return the session id of attempt ``k``, computed from the agreed parameters and all hellos.

    If the hellos leave ``deletions_required`` out, the caller must set it in ``fields`` first.
    """
    cfg = config_hash("reshare", fields, k.to_bytes(4, "big"), version=version)
    return session_id(cfg, hellos, ranks(hellos))


def _next_k(seen: list[int]) -> int:
    """Return the number of the next attempt: one more than the highest number in ``seen``.

    ``seen``: the last attempt number that each old party states. A number far above the lowest one is reduced.
    Otherwise a malicious party could state the highest possible number, and then no further attempt could begin.
    """
    highest = min(max(seen, default=0), min(seen, default=0) + MAX_K_STEP)
    if highest >= MAX_K:
        raise Abort("no attempt number is left for this generation of shares")
    return highest + 1


def _role(party: bytes, old: tuple[bytes, ...], new: tuple[bytes, ...]) -> str:
    if party in new:
        return "existing" if party in old else "joining"
    return "departing" if party in old else "none"


def _check_sorted_quorum(name: str, t: int, identities: tuple[bytes, ...]) -> None:
    try:
        check_quorum(t, identities)
    except ValueError as error:
        raise Abort(f"the {name} quorum: {error}") from error
    if list(identities) != sorted(identities):
        raise Abort(f"the {name} quorum: identities not sorted")


def _check_description(old: Description) -> dict[bytes, Point]:
    _check_sorted_quorum("old", old.t, old.identities)
    if len(old.public_shares) != len(old.identities):
        raise Abort("the old quorum: wrong number of public shares")
    try:
        group = group_of(old.scheme)
        group.decode(old.public_key)
        return {party: group.decode(point) for party, point in zip(old.identities, old.public_shares, strict=True)}
    except (ValueError, Malformed) as error:
        raise Abort(f"the old quorum: {error}") from error


def unproved_parties(me: bytes, room: str, complete: HelloComplete, hellos: Mapping[bytes, Hello]) -> tuple[bytes, ...]:
    """Return the other dealers and remaining parties whose hellos don't prove their old shares.

    An identity key alone must not obtain sub-shares, because it is in every old backup of its party. With the
    sub-shares for enough seats, one reader also learns a dealer's share, even if the attempt then fails. So a holder
    that has lost its share can only depart, and join as a new party.
    """
    remaining = set(complete.old_identities).intersection(complete.new_identities)
    return tuple(
        party
        for party in sorted(remaining.union(complete.dealers) - {me})
        if not proves_old_share(party, hellos[party], complete.old, room)
    )


def check_expectations(config: ReshareConfig, complete: HelloComplete, hellos: Mapping[bytes, Hello]) -> None:
    """Raise ParameterMismatch or Abort if the old quorum is not the one that this party expects.

    If this party is a joining party and expects no particular public key, all parties that are in both quorums must
    have signed the same description of the old quorum.
    """
    expected = config.expected_pubkey
    if expected is not None and not scheme_of(complete.scheme).matches_key(complete.public_key, expected):
        raise ParameterMismatch("expected_pubkey")
    if config.old_threshold is not None and config.old_threshold != complete.old_t:
        raise ParameterMismatch("old_threshold")
    if config.role != "joining" or config.expected_pubkey is not None:
        return
    remaining = set(complete.old_identities) & set(config.new_identities)
    remedy = "set expected_pubkey, and repeat with new key ids from create at the joining parties"
    if not remaining:
        raise Abort(f"no old party is in the new quorum, so nobody confirms the public key: {remedy}")
    if not all(verify_description(party, hellos[party]) for party in remaining):
        raise Abort(f"an old party in the new quorum doesn't confirm the public key: {remedy}")


def verify_hellos(hellos: bytes) -> HelloComplete:
    """Verify the signed hellos of an attempt and return the attempt's parameters.

    Raises Malformed for an invalid signature or description, and the same errors as ``complete_hellos``.
    """
    bodies = unpack_bodies(hellos)
    version = version_of(bodies[0]) if bodies else VERSION
    if version not in READABLE:
        raise Malformed("the hellos have another protocol version, which is not supported")
    parsed: dict[bytes, Hello] = {}
    for body in bodies:
        frame = frame_of(body)
        if frame is None or frame.receiver or frame.round != 0 or frame.sender in parsed:
            raise Malformed("an envelope is not a hello, or a party sent two hellos")
        content = open_body(frame, "hello", body[3:35], version)
        if content is None:
            raise Malformed("a party did not sign its hello")
        hello = decode(Hello, content)
        fields = decode(ReshareFields, hello.fields)
        if hello.protocol not in RESHARE_PROTOCOLS or body[3:35] != hello_session(fields.room, 0):
            raise Malformed("a hello is for another protocol or room")
        if hello.role != "joining" and verify_description(frame.sender, hello) is None:
            raise Malformed("an old party sent a hello without a valid description of the old quorum")
        parsed[frame.sender] = hello
        size = fields.size
    if not parsed or len(parsed) != size or list(parsed) != sorted(parsed):
        raise Malformed("there must be one hello message of each party in the room, sorted by party")
    if len({hello.protocol for hello in parsed.values()}) > 1:
        raise Malformed("the hellos state different protocols, so no party has begun this attempt")
    return complete_hellos(parsed, bodies, version)
