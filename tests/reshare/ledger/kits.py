"""Recovery kits of the key of `Sites`, and their drills."""

from datetime import UTC, datetime

from keys.shares.identities import identity_open
from keys.shares.kits import record_kit
from keys.shares.storage import share_open
from mpc.kit.header import OUTSIDE, Custodian
from mpc.kit.making import KitRequest, make_kit
from mpc.kit.recovery import open_piece, prove_dated_drill, prove_drill
from mpc.protocol import SystemRng
from mpc.wire import encode
from reshare.ledger.selectors import ledgers_of_keys
from tests.mpc.kits import custodian_key
from tests.mpc.simulator import Network
from vertex.kits import files
from vertex.kits.days import days_at


def certificate(kit):
    return encode(kit.certificate)


def today():
    return datetime.now(UTC).date()


def drills(kit, *numbers, age=None):
    """Return the text of these custodians' drills, which are `age` days old or have no date."""
    pieces = (open_piece(kit, custodian_key(number)) for number in numbers)
    made = (prove_drill(kit, x) if age is None else prove_dated_drill(kit, x, days_at(today()) - age) for x in pieces)
    return "".join(files.block(files.DRILL, encode(each)) for each in made)


def new_kit(sites, known_at, owners="ab"):
    """Return a kit that needs two custodians, which only some vertices have recorded. The owner `-` is outside."""
    parties = {name: sites.at(name).identity for name in sites.holders} | {"-": OUTSIDE}
    keys = (custodian_key(number).public_key().public_bytes_raw() for number in range(1, 8))
    request, protocols = KitRequest("kit", 2, tuple(map(Custodian, keys, map(parties.get, owners)))), {}
    for name in sites.holders:
        share = sites.at(name).share
        protocols[parties[name]] = make_kit(identity_open(share.identity), share_open(share), request, SystemRng())
    kit = next(iter(Network().run(protocols).values()))
    for name in known_at:
        sites.become(name)
        record_kit(certificate(kit))
    return kit


def kits_at(sites, name):
    """Return the kits in a vertex's ledger."""
    sites.become(name)
    return ledgers_of_keys([sites.key_ids[name]])[0].kits
