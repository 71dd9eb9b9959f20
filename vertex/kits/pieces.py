"""The custodians' pieces: the commands `drill`, `open` and `recover` of `vertex kit`.

Opening a kit needs no list of expected keys, which a disaster may also have destroyed. Each encryption is bound to its
kit's header, so opening a forged kit reveals nothing about a real one.
"""

from argparse import Namespace
from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import UTC, date, datetime

from vertex_input.errors import InputError

from mpc.errors import Malformed
from mpc.kit import recovery
from mpc.kit.parts import Kit
from mpc.sealing import seal
from mpc.wire import decode, encode
from vertex.kits.custodians import fingerprint
from vertex.kits.days import days_at
from vertex.kits.files import DRILL, PIECE, block, blocks_or_faults_at
from vertex.kits.key_files import confirmed_machine, read_key, unsealed
from vertex.kits.outputs import Output, left_out
from vertex.kits.verifying import SavedKit, checksum, expected_kits, faults_of, saved_kits
from vertex.kits.whole_key import WholeKey
from vertex.kits.writing import check_new, write_new

PURPOSE = "piece of a kit"
_MISFIT = (
    "{} does not match {} ({}). If `open` printed a different checksum, the copies of the kit differ: have all "
    "custodians open the same copy"
)


def drill(options: Namespace) -> Iterator[str]:
    """Verify kits, open a custodian's pieces, and write only the proofs of that."""
    if options.custodian or options.threshold is not None:
        yield from _open(options, expected_kits(options), None)
        yield "The keys, custodians and threshold match the ones you specified."
    else:
        yield from _open(options, saved_kits(options), None)
        yield "To check who else can open these kits, run `drill` with --public-key, --threshold and each --custodian."
    if options.out:
        yield f"The drill passed. Give {options.out} to an operator. It contains no secrets."
        yield f"It is dated {_today()} by this machine's clock, and is valid for one year from that date."
    else:
        yield "The drill passed. To record it on a vertex, you need a proof: use --out to write one."


def open_pieces(options: Namespace) -> Iterator[str]:
    """Open a custodian's pieces, and write them sealed to the recovering machine."""
    if options.drill:
        if options.to or options.fingerprint:
            raise InputError("a drill doesn't seal any pieces: omit either --drill, or --to and --fingerprint")
        yield from drill(options)
        return
    machine = confirmed_machine(options)
    if not options.out:
        raise InputError("--out is required: specify a new file for the sealed pieces")
    yield from _open(options, saved_kits(options), machine)
    yield f"Take {options.out} to the machine {fingerprint(machine)}. Only that machine can read it."


def recover(options: Namespace) -> Iterator[str]:
    """Combine the pieces, and write the key of each kit that custodians have opened. Leave out unusable pieces."""
    output, (pieces, unreadable) = Output.of(options), _read_pieces(options)
    selects = options.public_key or options.public_keys
    unused = {
        place: f"{place} belongs to another kit, {kit_id.hex()[:16]}, which you did not provide"
        for kit_id, of_kit in pieces.items()
        for place in of_kit
        if not selects
    }
    # One piece of an unknown kit is a stray. With those of several custodians, the kit's file was forgotten.
    missing = {kit_id for kit_id, of_kit in pieces.items() if len({piece.number for piece in of_kit.values()}) > 1}
    keys, failed, used = [], [], set[str]()
    for saved in saved_kits(options):
        given = pieces.get(saved.header.id, {})
        missing.discard(saved.header.id)
        # An unreadable piece may be of this kit, whose key must then not be left out silently.
        if not saved.wanted or not (selects or given or unreadable):
            yield f"{saved.title}: skipped, because {'it has no pieces' if saved.wanted else 'you did not name it'}"
            continue
        kit = saved.verified()
        fitting = {place: piece for place, piece in given.items() if _fits(kit, piece)}
        used |= fitting.keys()
        unused |= {place: _MISFIT.format(place, saved.place, checksum(kit)) for place in given}
        try:
            keys.append(WholeKey(kit.header.scheme, recovery.recover(kit, fitting.values()), kit.chain_code))
        except Malformed as error:
            failed.append(((kit.header.scheme, kit.header.public_key, kit.chain_code), f"{saved.title}: {error}"))
    recovered = {(key.scheme, key.public_key, key.chain_code) for key in keys}
    faults = [fault for of_key, fault in failed if of_key not in recovered]  # one kit of a key is enough
    causes = [*unreadable, *(cause for place, cause in unused.items() if place not in used)]
    if faults or not keys or (missing and not selects):
        others = [f"One key has enough pieces. To recover it alone, add --public-key {key.name}" for key in keys]
        raise InputError("\n".join(["no key was written:", *causes, *faults, *others]))
    yield from output.write(keys)
    yield from left_out(causes)


def _read_pieces(options: Namespace) -> tuple[dict[bytes, dict[str, recovery.Piece]], list[str]]:
    """Return the pieces by their kit's id and their place, and the cause for each one that can't be read."""
    key, unreadable = read_key(options.key, options.passphrase_file), []
    pieces: dict[bytes, dict[str, recovery.Piece]] = defaultdict(dict)
    for path in options.piece:
        for number, sealed in enumerate(blocks_or_faults_at(path, PIECE), 1):
            place = f"piece {number} in {path}"
            if isinstance(sealed, InputError):
                unreadable.append(str(sealed))
                continue
            try:
                with faults_of(place):
                    piece = decode(recovery.Piece, unsealed(key, sealed, PURPOSE, place))
                pieces[piece.kit][place] = piece
            except InputError as error:
                unreadable.append(str(error))
    return pieces, unreadable


def _fits(kit: Kit, piece: recovery.Piece) -> bool:
    try:
        recovery.check_piece(kit, piece)
    except Malformed:
        return False
    return True


def _open(options: Namespace, kits: Iterable[SavedKit], machine: bytes | None) -> Iterator[str]:
    """Write pieces for a machine, or drills if there is none."""
    key, blocks = read_key(options.key, options.passphrase_file), []
    own = fingerprint(key.public_key().public_bytes_raw())
    if options.out:
        check_new(options.out)
    for saved in kits:
        if not saved.wanted:
            continue
        kit = saved.verified()
        with faults_of(f"{options.key} ({own}) can't open {saved.place}"):
            piece = recovery.open_piece(kit, key)
        notes = {"key": saved.title, "custodian": own}
        if machine is None:
            blocks.append(_drill_block(kit, piece, _today(), notes))
        else:
            blocks.append(block(PIECE, seal(machine, encode(piece), PURPOSE), **notes, machine=fingerprint(machine)))
        yield f"{saved.title}: opened as custodian {piece.number} ({checksum(kit)})"
    if options.out:
        write_new(options.out, "".join(blocks), secret=False)


def _today() -> date:
    return datetime.now(UTC).date()


def _drill_block(kit: Kit, piece: recovery.Piece, day: date, notes: dict[str, str]) -> str:
    with faults_of("the drill can't be dated"):
        return block(DRILL, encode(recovery.prove_dated_drill(kit, piece, days_at(day))), **notes, date=day.isoformat())
