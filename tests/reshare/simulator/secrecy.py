"""The oracle for secrecy: the thief never learns another party's later share.

It decrypts each posted sub-share for which the thief has the receiver's ephemeral key, whether or not the attempt then
succeeds. It uses only the product's decoders, and derives the channels' keys as cryptography.md specifies them.
"""

from collections import defaultdict
from dataclasses import dataclass, field

from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from nacl.bindings import crypto_scalarmult

from mpc.envelope import HEADER_BYTES, NONCE_BYTES, frame_of, open_body, session_of
from mpc.identity import SIGNATURE_BYTES
from mpc.wire import Hello, ReshareDeal, ReshareFields, decode

DEAL_ROUND = 2


@dataclass
class Thief:
    """What the thief has. It also has every API key and the relay's key, which the simulator needn't store."""

    victim: bytes  # the party whose backup it has read
    identity_seed: bytes = field(repr=False)
    outdated_share: bytes = field(repr=False)
    holder: str = ""  # the vertex that is wholly in its hands, if any
    seats: list = field(default_factory=list)
    strangers: set = field(default_factory=set)  # the parties that it has made up
    unasked_rooms: set = field(default_factory=set)  # its rooms for quorums that no operator wanted
    forged: set = field(default_factory=set)  # the rid and the kind of each receipt in the victim's name
    ephemerals: dict = field(default_factory=dict, repr=False)  # the secret halves of its seats' and its vertex's keys
    hellos: dict = field(default_factory=lambda: defaultdict(dict))  # by room and sender
    sub_shares: dict = field(default_factory=lambda: defaultdict(set))  # by room, each (dealer, receiver)


def see_posted(world, room, body):
    """Let the thief read a message in a room, and judge what it learns."""
    truth, thief, frame = world.truth, world.truth.thief, frame_of(body)
    if thief is None or frame is None:
        return
    hellos = thief.hellos[room]
    if frame.round == 0 and (content := open_body(frame, "hello", session_of(frame))) is not None:
        hellos.setdefault(frame.sender, decode(Hello, content))
    elif frame.round == DEAL_ROUND and frame.receiver in hellos and frame.sender in _other_dealers(thief, hellos):
        if room in thief.unasked_rooms:
            truth.violate("a vertex dealt to a quorum that its operators never asked for", room)
        if frame.slot not in thief.sub_shares[room] and _decrypt(thief, hellos, frame) is not None:
            thief.sub_shares[room].add(frame.slot)
            _judge(world, room, frame.sender, frame.receiver)


def _other_dealers(thief, hellos):
    """Return the dealers of a room whose seats are not the thief's."""
    dealers = {party: hello for party, hello in hellos.items() if hello.role.endswith("+deals")}
    return [party for party, hello in dealers.items() if hello.ephemeral not in thief.ephemerals]


def _decrypt(thief, hellos, frame):
    """Return the sub-share in a dealer's private message, or None if the thief lacks the receiver's ephemeral key."""
    if (secret := thief.ephemerals.get(hellos[frame.receiver].ephemeral)) is None:
        return None
    ends, everybody = sorted(frame.slot), sorted(hellos)
    info = b"chan" + b"".join((everybody.index(party) + 1).to_bytes(4, "big") for party in ends)
    info += b"".join(hellos[party].ephemeral for party in ends)
    shared = crypto_scalarmult(secret, hellos[frame.sender].ephemeral)
    keys = HKDF(SHA256(), 128, session_of(frame), info).derive(shared)
    cipher = ChaCha20Poly1305(keys[:32] if frame.sender == ends[0] else keys[64:96])
    header, content = frame.body[:HEADER_BYTES], frame.body[HEADER_BYTES:-SIGNATURE_BYTES]
    return decode(ReshareDeal, cipher.decrypt(content[:NONCE_BYTES], content[NONCE_BYTES:], header)).deal.share


def _judge(world, room, dealer, receiver):
    """Judge a sub-share that the thief has just decrypted."""
    truth, thief = world.truth, world.truth.thief
    hellos, known = thief.hellos[room], thief.sub_shares[room]
    fields = decode(ReshareFields, hellos[dealer].fields)
    details = f"in generation {fields.gid.hex()[:8]}"
    if receiver == thief.victim or receiver in thief.strangers:
        world.loot["sub-shares for other seats"] += 1
        truth.violate("a sub-share was dealt to the thief", details)
        # The thief can't make the sub-share that the victim would have dealt.
        fakes_dealer = any(x.config.room == room and x.dealt == thief.outdated_share for x in thief.seats)
        if not fakes_dealer and all((each, receiver) in known for each in _other_dealers(thief, hellos)):
            world.loot["new shares"] += 1
            truth.violate("the thief has another party's new share", details)
    else:
        world.loot["sub-shares for its own vertex"] += 1
    if len([pair for pair in known if pair[0] == dealer]) == fields.new_t:
        world.loot["dealers' shares"] += 1
        truth.violate("the thief can interpolate a dealer's share", details)
