"""The custodians' pieces: the commands `drill`, `open` and `recover` of `vertex kit`."""

from argparse import Namespace
from collections import defaultdict
from collections.abc import Iterator
from datetime import UTC, date, datetime

from keys.kits.custodians import fingerprint
from keys.kits.days import days_at
from keys.kits.files import DRILL, PIECE, block, blocks_at
from keys.kits.key_files import confirmed_machine, read_key, unsealed
from keys.kits.outputs import Output
from keys.kits.verifying import faults_of, saved_kits
from keys.kits.whole_key import WholeKey
from keys.kits.writing import check_new, write_new
from mpc.errors import Malformed
from mpc.kit import recovery
from mpc.kit.parts import Kit
from mpc.sealing import seal
from mpc.wire import decode, encode
from vertex_input.errors import InputError

PURPOSE = "piece of a kit"


def drill(options: Namespace) -> Iterator[str]:
    """Open a custodian's pieces, and write only the proofs of that."""
    yield from _open(options, None)
    if options.out:
        yield f"The drill has passed. Give {options.out} to an operator. It contains no secret."
        if not options.undated:
            yield f"It is dated {_today()} by this machine's clock, and counts for a year from that day."
    else:
        yield "The drill has passed. A vertex counts it only with the proof that --out writes."


def open_pieces(options: Namespace) -> Iterator[str]:
    """Open a custodian's pieces, and write them sealed to the recovering machine."""
    if options.drill:
        if options.to or options.fingerprint:
            raise InputError("a drill seals nothing: leave out --drill, or --to and --fingerprint")
        yield from drill(options)
        return
    machine = confirmed_machine(options)
    if not options.out:
        raise InputError("--out is needed: name a new file for the sealed pieces")
    yield from _open(options, machine)
    yield f"Take {options.out} to the machine {fingerprint(machine)}. Only that machine can read it."


def recover(options: Namespace) -> Iterator[str]:
    """Combine the pieces, and write the key of each kit that custodians have opened."""
    output, key = Output.of(options), read_key(options.key)
    pieces, unmatched = defaultdict(list), {}
    for path in options.piece:
        for sealed in blocks_at(path, PIECE):
            with faults_of(str(path)):
                piece = decode(recovery.Piece, unsealed(key, sealed, PURPOSE, str(path)))
            pieces[piece.kit].append(piece)
            unmatched[piece.kit] = f"{path} has a piece of another kit, {piece.kit.hex()[:16]}, which was not given"
    keys, failed = [], []
    selects = options.public_key or options.public_keys
    for saved in saved_kits(options):
        unmatched.pop(saved.header.id, None)
        if not saved.wanted or not (selects or saved.header.id in pieces):
            yield f"{saved.title}: skipped, because {'it has no pieces' if saved.wanted else 'you did not name it'}"
            continue
        kit = saved.verified()
        try:
            keys.append(WholeKey(kit.header.scheme, recovery.recover(kit, pieces[kit.header.id]), kit.chain_code))
        except Malformed as error:
            failed.append(((kit.header.scheme, kit.header.public_key, kit.chain_code), f"{saved.title}: {error}"))
    recovered = {(each.scheme, each.public_key, each.chain_code) for each in keys}
    faults = [fault for of_key, fault in failed if of_key not in recovered]  # one kit of a key is enough
    if faults or (unmatched and not selects):
        raise InputError("\n".join(["no key was written:", *unmatched.values(), *faults]))
    yield from output.write(keys)


def _open(options: Namespace, machine: bytes | None) -> Iterator[str]:
    """Write pieces for a machine, or drills if there is none."""
    key, blocks = read_key(options.key), []
    own = fingerprint(key.public_key().public_bytes_raw())
    if options.out:
        check_new(options.out)
    for saved in saved_kits(options):
        if not saved.wanted:
            continue
        kit = saved.verified()
        with faults_of(f"{options.key} ({own}) can't open {saved.place}"):
            piece = recovery.open_piece(kit, key)
        notes = {"key": saved.title, "custodian": own}
        if machine is None:
            blocks.append(_drill_block(kit, piece, None if options.undated else _today(), notes))
        else:
            blocks.append(block(PIECE, seal(machine, encode(piece), PURPOSE), **notes, machine=fingerprint(machine)))
        yield f"{saved.title}: opened as custodian {piece.number}"
    if options.out:
        write_new(options.out, "".join(blocks), secret=False)


def _today() -> date:
    return datetime.now(UTC).date()


def _drill_block(kit: Kit, piece: recovery.Piece, day: date | None, notes: dict[str, str]) -> str:
    if day is None:
        return block(DRILL, encode(recovery.prove_drill(kit, piece)), **notes)
    with faults_of("the drill can't be dated"):
        return block(DRILL, encode(recovery.prove_dated_drill(kit, piece, days_at(day))), **notes, date=day.isoformat())
