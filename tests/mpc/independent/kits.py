"""The vectors of the corpus's kits. Each signature, proof and encryption is checked as kit-format.md says."""

import hmac
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from msgspec import msgpack

from tests.mpc.independent.kit_reader import SUITE, Group, blocks, decrypt, read_key, recover
from tests.mpc.independent.multiplication import flip, patches, sha
from tests.mpc.independent.reference import TH, XOF

CORPUS = Path(__file__).parents[2] / "keys/corpus/kits"
KEYS = [read_key(CORPUS / f"custodian-{c}.txt") for c in (1, 2)]
FIRST_PARTY = Ed25519PrivateKey.from_private_bytes(TH("test/identity", b"B"))
HEADER = {
    "encoding": "Hex, with the symbols and encodings of kit-format.md. Files are in tests/keys/corpus/kits/.",
    "encryptions": "By party, then by custodian. `y` is f(c). `row_0` has the values from which C_b is computed.",
    "refused": "At each [offset, hex] of `patches`, write the bytes into the data of the kit's block. They may extend "
    "it. `check` is the first check that fails. Where that is `encryption`, the party has signed the changed part.",
    "sealed_pieces": "The plaintexts of pieces-1.txt, which machine.txt opens.",
}


def seal(ephemeral: bytes, public: bytes, info: bytes, plaintext: bytes) -> bytes:
    """Encrypt with HPKE and a chosen ephemeral key (RFC 9180, sections 4.1 and 5.1)."""
    kem, suite = b"KEM\x00\x20", b"HPKE\x00\x20\x00\x01\x00\x02"

    def extract(name: bytes, salt: bytes, labelled: bytes) -> bytes:
        return hmac.digest(salt, b"HPKE-v1" + name + labelled, "sha256")

    def expand(name: bytes, key: bytes, labelled: bytes, size: int) -> bytes:
        return hmac.digest(key, bytes([0, size]) + b"HPKE-v1" + name + labelled + b"\1", "sha256")[:size]

    own = X25519PrivateKey.from_private_bytes(ephemeral)
    enc, dh = own.public_key().public_bytes_raw(), own.exchange(X25519PublicKey.from_public_bytes(public))
    shared = expand(kem, extract(kem, b"", b"eae_prk" + dh), b"shared_secret" + enc + public, 32)
    context = b"\0" + extract(suite, b"", b"psk_id_hash") + extract(suite, b"", b"info_hash" + info)
    secret = extract(suite, shared, b"secret")
    key, nonce = expand(suite, secret, b"key" + context, 32), expand(suite, secret, b"base_nonce" + context, 12)
    return enc + AESGCM(key).encrypt(nonce, plaintext, None)


def signed(party: bytes, signature: bytes, *parts: bytes) -> bytes:
    """Verify a signature, and return the signed hash. The first part is the tag."""
    Ed25519PublicKey.from_public_bytes(party).verify(signature, digest := TH("signed", *parts))
    return digest


def schnorr(group: Group, point: bytes, prover: bytes, subject: bytes, proof: bytes) -> dict[str, bytes]:
    """Verify a Schnorr proof, and return its intermediate values."""
    wide = XOF(48, "schnorr/challenge", group.name.encode(), proof[:-32], point, b"share", prover, subject)
    e = int.from_bytes(wide, "big")
    assert group.times_g(group.decode(proof[-32:])) == group.add(proof[:-32], group.times(e, point))
    return {"X": point, "subject": subject, "e": group.encode(e)}


def encryption(group: Group, key: X25519PrivateKey, label: bytes, data: bytes, point: bytes) -> dict[str, Any]:
    """Verify and open an encryption, and return its intermediate values."""
    joined, rows, negated = b"", [], group.times(-1, point)
    for j in range(128):
        b, row = data[j // 8] >> j % 8 & 1, data[16 + 144 * j :][:144]
        info, ephemeral = TH("box", b"kit row", label, bytes([j]), bytes([b])), TH("kit/coins", row[32:64])
        sealed = {b: seal(ephemeral, key.public_key().public_bytes_raw(), info, row[:32]), 1 - b: row[64:]}
        opened = group.times_g(group.decode(row[:32]))
        mask = group.add(opened, negated) if b else opened
        joined += mask + sealed[0] + sealed[1]
        rows.append({"b": b, "v_b": row[:32], "info": info, "ephemeral": ephemeral, "C_b": sealed[b], "T": mask})
    assert XOF(16, "kit/challenge", label, joined) == data[:16]
    y = group.encode(decrypt(group, key, label, data, point))
    return {"L": label, "F(c)": point, "row_0": rows[0], "rows_sha256": sha(joined), "challenge": data[:16], "y": y}


def honest(kit: bytes) -> dict[str, Any]:
    """Return the intermediate values of a kit's verification and recovery."""
    (header, consents), parts, _ = msgpack.decode(kit)
    _, _, scheme, _, parties, feldman, *_ = header
    group, kit_id = Group(scheme), TH("kit/header", msgpack.encode(header))
    by_party, opened = [], []
    for party, consent, (points, encryptions, signature) in zip(parties, consents, parts, strict=True):
        public_share = group.at(feldman, sorted(parties).index(party) + 1)
        by_party.append(
            {
                "signed_header": signed(party, consent[0], b"kit/header", kit_id),
                "proof": schnorr(group, public_share, party, kit_id, consent[1]),
                "signed_part": signed(party, signature, b"kit/part", kit_id, *points, *encryptions),
            }
        )
        for c, key in enumerate(KEYS, 1):
            label = TH("kit/label", kit_id, party, bytes([c]), *points)
            opened.append(encryption(group, key, label, encryptions[c - 1], group.at(points, c)))
    sums = [group.add(*column) for column in zip(*(part[0] for part in parts), strict=True)]
    values = [group.decode(each["y"]) for each in opened]
    return {
        "header": msgpack.encode(header),
        "id": kit_id,
        "parties": by_party,
        "encryptions": opened,
        "S": sums,
        "checksum": TH("kit/checksum", *sums)[:16],
        "pieces": [msgpack.encode([kit_id, c, group.encode(sum(values[c - 1 :: 2]))]) for c in (1, 2)],
        **recover(kit, KEYS),
    }


def changed(kit: bytes) -> Iterator[tuple[str, str, bytes]]:
    """Yield a description, the failing check and the bytes of each kit that a verifier must refuse."""
    (header, consents), parts, chain_code = msgpack.decode(kit)
    encoded, ((first, _), (second, _)) = msgpack.encode(header), header[8]
    points, (data, other), signature = parts[0]
    yield "a byte follows", "encoding", kit + b"\1"
    for how, check, old, new in (
        ("unknown format", "encoding", b"vertex-kit/1", b"vertex-kit/2"),
        ("m exceeds k", "header", encoded, msgpack.encode([*header[:7], 3, header[8]])),
        ("two custodians have one key", "header", second, first),
        ("K has small order", "header", first, bytes(32)),
        ("K is not canonical", "header", first, flip(first, 255)),
        ("m is lowered", "consent", encoded, msgpack.encode([*header[:7], 1, header[8]])),
        ("a party has the other's Schnorr proof", "consent", consents[0][1], consents[1][1]),
        ("the chain code is changed", "chain code", chain_code, flip(chain_code, 0)),
        ("a part has the other's signature", "part", signature, parts[1][2]),
    ):
        yield how, check, kit.replace(old, new)
    for how, new in (
        ("the challenge is changed", flip(data, 0)),
        ("a value is not reduced", data[:16] + b"\xff" * 32 + data[48:]),
        ("a seed is changed", flip(data, 8 * 48)),
        ("the last ciphertext is changed", flip(data, 8 * len(data) - 1)),
    ):
        again = FIRST_PARTY.sign(TH("signed", b"kit/part", TH("kit/header", encoded), *points, new, other))
        yield how, "encryption", kit.replace(data, new).replace(signature, again)


def custodian(key: X25519PrivateKey) -> dict[str, Any]:
    """Return the public forms of a custodian's key."""
    h = TH("kit/custodian", public := key.public_key().public_bytes_raw())
    return {"K": public, "text": f"vertex-custodian-{(public + h[:4]).hex()}", "fingerprint": h[:16].hex("-", 2)}


def drill() -> dict[str, Any]:
    """Verify the dated drill of the ECDSA kit, and return its intermediate values."""
    (kit_id, c, sums, proof), day, dated_proof = msgpack.decode(*blocks(CORPUS / "drill-dated.txt", "DRILL"))
    group, prover = Group("ecdsa"), KEYS[c - 1].public_key().public_bytes_raw()
    dated = TH("kit/dated-drill", kit_id, day.to_bytes(4, "big"), *sums)
    return {
        "day": day,
        "proof": schnorr(group, group.at(sums, c), prover, TH("kit/drill", kit_id, *sums), proof),
        "dated_proof": schnorr(group, group.at(sums, c), prover, dated, dated_proof),
    }


def vectors() -> dict[str, Any]:
    """Return the vectors of all three kits, and refused changes of one kit for each group."""
    kits = {file: blocks(CORPUS / file, "KIT")[0] for file in ("ecdsa.txt", "bip340.txt", "ed25519.txt")}
    machine, info = read_key(CORPUS / "machine.txt"), TH("box", b"piece of a kit")
    return {
        "header": HEADER,
        "custodians": list(map(custodian, KEYS)),
        "kits": {file: honest(kit) for file, kit in kits.items()},
        "sealed_pieces": [SUITE.decrypt(each, machine, info) for each in blocks(CORPUS / "pieces-1.txt", "PIECE")],
        "drill-dated.txt": drill(),
        "refused": [
            {"kit": file, "how": how, "check": check, "patches": patches(kits[file], data)}
            for file in ("ecdsa.txt", "ed25519.txt")
            for how, check, data in changed(kits[file])
        ],
    }
