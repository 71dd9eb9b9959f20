"""The vectors of the multiplication: honest runs, and cheaters."""

import hashlib
from typing import Any, NamedTuple

from tests.mpc.independent import reference as ref
from tests.mpc.independent.reference import EXTENSION_FAILS, MALFORMED, MU_FAILS, WIDTH, XI, Q

PASSES = "passes"
HEADER = {
    "encoding": "Hex. Scalars: 32 bytes, big-endian. Bits inside bytes: little-endian. Rows: 16 bytes each, joined.",
    "leaves": "The first 4,096 bytes of SHAKE-128(leaves_seed). Leaf y of group g starts at byte 64g + 16y.",
    "delta": "Bits 2g and 2g+1 are the high and the low bit of y*, the leaf of group g that Alice lacks.",
    "choices": "β (ξ / 8 bytes), then σ (16 bytes).",
    "message_1": "Bob to Alice: all u (64 × (ξ / 8 + 16) bytes), x_tilde (16), digest (32).",
    "message_2": "Alice to Bob: ã (ξ × 3 scalars), eta (32), mu (32).",
    "rows_t, rows_w": "Bob's T_j and Alice's W_j, j = 0 … ξ − 1. Fields that end in _sha256 hold the plain SHA-256.",
    "first": "u of group 0, and row 0 of M, T, W, α⁰ and ã.",
    "basics": "Known answers of the hashes (tag, then parts in hex), and of the gadget: ξ reduced scalars, joined.",
    "cheats": "Take the message of the honest vector `base`. At each [offset, hex] of `patches`, write the bytes. "
    "Cut it or add zeros to get `length`. "
    "Give it to the honest party of `base`. `answer` is its answer. If it passes, `output` is its result.",
}


class Run(NamedTuple):
    """The inputs, messages and intermediate results (rows) of one honest run."""

    leaves: list[list[bytes]]
    delta: bytes
    psid: bytes
    choices: bytes
    inputs: list[int]
    messages: tuple[bytes, bytes]
    rows_t: list[bytes]
    rows_w: list[bytes]


def draw(size: int, name: str, counter: int) -> bytes:
    """Return pseudorandom bytes, computed from the name and the counter."""
    return hashlib.shake_128(f"{name}/{counter}".encode()).digest(size)


def sha(data: bytes) -> str:
    """Return the SHA-256 in hex."""
    return hashlib.sha256(data).hexdigest()


def xor(*parts: bytes) -> bytes:
    """Return the XOR of byte strings of one length."""
    return bytes(a ^ b for a, b in zip(*parts, strict=True))


def patches(old: bytes, new: bytes) -> list[list[Any]]:
    """Return the [offset, hex] of each place where `new` differs from `old`."""
    found: list[list[Any]] = []
    for i in range(0, len(new), 16):
        if new[i : i + 16] != old[i : i + 16]:
            if found and found[-1][0] + len(found[-1][1]) // 2 == i:
                found[-1][1] += new[i : i + 16].hex()
            else:
                found.append([i, new[i : i + 16].hex()])
    return found


def honest(name: str, counter: int, a: dict[int, int], beta: bytes | None, delta: bytes | None) -> tuple[Run, dict]:
    """Run both parties honestly, check the result, and return the run with its test vector.

    `a`: inputs to use instead of random ones, by index.
    """
    seed, psid = draw(32, "leaves", counter), draw(32, "psid", counter)
    leaves = ref.split_leaves(hashlib.shake_128(seed).digest(4096))
    delta = delta or draw(16, "delta", counter)
    choices = (beta or draw(XI // 8, "beta", counter)) + draw(16, "sigma", counter)
    inputs = [a.get(k, int.from_bytes(draw(48, f"a{k}", counter), "big") % Q) for k in range(3)]
    first, rows_t = ref.bob_extend(leaves, psid, choices)
    rows_w = ref.alice_extend(ref.puncture(leaves, delta), delta, psid, first)
    second, c = ref.alice_multiply(delta, psid, rows_w, inputs, first)
    b, d = ref.bob_multiply(psid, choices, rows_t, first, second)
    for t, w, bit in zip(rows_t, rows_w, ref.bits(choices)[:XI], strict=True):
        assert xor(t, w) == (delta if bit else bytes(16))
    assert all((c[k] + d[k] - inputs[k] * b) % Q == 0 for k in range(2))
    names = ("a_1", "a_2", "a_hat", "theta_1", "theta_2", "c_1", "c_2", "b", "d_1", "d_2")
    values = (*inputs, *ref.thetas(psid, second[:-64], first), *c, b, *d)
    numbers = {key: ref.pack([value]).hex() for key, value in zip(names, values, strict=True)}
    vector = {
        "name": name,
        "leaves_seed": seed.hex(),
        "delta": delta.hex(),
        "psid": psid.hex(),
        "choices": choices.hex(),
        "x_tilde": first[-48:-32].hex(),
        "digest": first[-32:].hex(),
        "message_1_sha256": sha(first),
        "rows_t_sha256": sha(b"".join(rows_t)),
        "rows_w_sha256": sha(b"".join(rows_w)),
        "eta": second[-64:-32].hex(),
        "mu": second[-32:].hex(),
        "message_2_sha256": sha(second),
        "first": {
            "u": first[:WIDTH].hex(),
            "m": ref.check_matrix(psid, first[:-48])[0].to_bytes(XI // 8, "little").hex(),
            "t": rows_t[0].hex(),
            "w": rows_w[0].hex(),
            "alpha_0": ref.pack(ref.hash_rows(psid, rows_w[:1])[0]).hex(),
            "a_tilde": second[:96].hex(),
        },
        **numbers,
    }
    return Run(leaves, delta, psid, choices, inputs, (first, second), rows_t, rows_w), vector


def cheat(base: str, run: Run, number: int, message: bytes, expected: str, how: str) -> dict[str, Any]:
    """Give a cheater's message to the honest party, check the answer, and return the test vector."""
    output: dict[str, str] = {}
    try:
        if number == 1:
            rows = ref.alice_extend(ref.puncture(run.leaves, run.delta), run.delta, run.psid, message)
            output = {"rows_w_sha256": sha(b"".join(rows))}
        else:
            d = ref.bob_multiply(run.psid, run.choices, run.rows_t, run.messages[0], message).d
            output = {"d_1": ref.pack(d[:1]).hex(), "d_2": ref.pack(d[1:]).hex()}
        answer = PASSES
    except ref.CheckError as error:
        answer = str(error)
    assert answer == expected, (how, answer, expected)
    return {
        "base": base,
        "message": number,
        "how": how,
        "patches": patches(run.messages[number - 1].ljust(len(message), b"\0"), message),
        "length": len(message),
        "message_sha256": sha(message),
        "answer": answer,
        "output": output,
    }


def cheating_bob(run: Run, g: int, bit: int, guess: tuple[int, int]) -> bytes:
    """Return the message of a cheating Bob, who flips one choice bit in group `g` only.

    It passes Alice's check if and only if `guess` is her two bits of Δ in this group.
    """
    u, columns = ref.bob_columns(run.leaves, run.psid, run.choices)
    u = flip(u, WIDTH * 8 * g + bit)
    matrix = ref.check_matrix(run.psid, u)
    folded = [ref.fold(matrix, v) for v in columns]
    for b in (0, 1):
        folded[2 * g + b] ^= guess[b] * ref.fold(matrix, 1 << bit)
    x_tilde = ref.fold(matrix, int.from_bytes(run.choices, "little"))
    return u + x_tilde.to_bytes(16, "little") + ref.check_digest(run.psid, folded)


def cheating_alice(run: Run, j: int, k: int, guess: int) -> bytes:
    """Return the message of a cheating Alice, who adds 1 to one masked input (row `j`, column `k`).

    It passes Bob's check if and only if `guess` is his choice bit of this row.
    """
    alpha_0, masked = ref.mask_inputs(run.delta, run.psid, run.rows_w, run.inputs)
    values = ref.scalars(masked)
    values[3 * j + k] = (values[3 * j + k] + 1) % Q
    alpha_0[j][k] += guess
    theta = ref.thetas(run.psid, ref.pack(values), run.messages[0])
    return ref.pack(values) + ref.prove_inputs(run.psid, alpha_0, theta, run.inputs)


def uncorrected(base: str, run: Run) -> list[dict[str, Any]]:
    """Return the test vectors of messages that follow DKLs23 as published: with its θ, or with 416 rows."""
    alpha_0, masked = ref.mask_inputs(run.delta, run.psid, run.rows_w, run.inputs)
    theta = [value % Q for value in ref.scalars(ref.XOF(64, "theta", run.psid, hashlib.sha256(masked).digest()))]
    proof = ref.prove_inputs(run.psid, alpha_0, theta, run.inputs)
    out = [cheat(base, run, 2, masked + proof, MU_FAILS, "θ is hashed without message 1")]
    for number, length in ((1, 4_400), (2, 40_000)):
        message = run.messages[number - 1][:length]
        out.append(cheat(base, run, number, message, MALFORMED, f"message {number} has the length for 416 rows"))
    return out


def flip(message: bytes, bit: int) -> bytes:
    """Return the message with one bit flipped."""
    return (int.from_bytes(message, "little") ^ 1 << bit).to_bytes(len(message), "little")


def write(message: bytes, offset: int, value: int) -> bytes:
    """Return the message with a scalar written at the offset."""
    return message[:offset] + value.to_bytes(32, "big") + message[offset + 32 :]


def make_cheats(runs: dict[str, Run]) -> list[dict[str, Any]]:
    """Return the test vectors of all cheaters."""
    run, out = runs["random 0"], []
    delta, beta = ref.bits(run.delta), ref.bits(run.choices)[:XI]
    for real in ((0, 0), (0, 1), (1, 0), (1, 1)):
        g = next(g for g in range(ref.GROUPS) if (delta[2 * g], delta[2 * g + 1]) == real)
        for bit, guess in ((5, (0, 0)), (5, (1, 0)), (XI - 1, (1, 1)), (XI, (0, 0)), (XI + 127, (0, 1))):
            how = f"Bob flips bit {bit} of x' in group {g} only and guesses that Δ's bits there are {guess}; are {real}"
            expected = PASSES if guess == real else EXTENSION_FAILS
            out.append(cheat("random 0", run, 1, cheating_bob(run, g, bit, guess), expected, how))
            if expected == PASSES:  # the flipped bit adds Alice's two bits of Δ to her row
                rows, extra = list(run.rows_w), real[0] << 2 * g | real[1] << 2 * g + 1
                if bit < XI:
                    rows[bit] = xor(rows[bit], extra.to_bytes(16, "little"))
                assert out[-1]["output"] == {"rows_w_sha256": sha(b"".join(rows))}
    for real in (0, 1):
        j = beta.index(real, 300)
        for k in range(3):
            for guess in (0, 1):
                how = f"Alice adds 1 to ã in row {j}, column {k + 1}, and guesses that β_j is {guess}; it is {real}"
                expected = PASSES if guess == real else MU_FAILS
                out.append(cheat("random 0", run, 2, cheating_alice(run, j, k, guess), expected, how))
                if expected == PASSES:  # the added 1 changes Bob's share if his choice bit is 1
                    d = [*ref.bob_multiply(run.psid, run.choices, run.rows_t, *run.messages).d, 0]
                    d[k] = (d[k] + real * ref.gadget()[j]) % Q
                    assert out[-1]["output"] == {"d_1": ref.pack(d[:1]).hex(), "d_2": ref.pack(d[1:2]).hex()}
    u_end, a_end = 8 * ref.GROUPS * WIDTH, 96 * XI
    for base, number, bit, how, expected in (
        ("random 0", 1, 0, "first bit of u flipped, nothing else adapted", EXTENSION_FAILS),
        ("delta zeros", 1, 0, "first bit of u flipped: M changes, so Δ = 0 does not help", EXTENSION_FAILS),
        ("random 0", 1, u_end, "first bit of x̃ flipped", EXTENSION_FAILS),
        ("delta zeros", 1, u_end, "first bit of x̃ flipped: Δ = 0 never uses x̃", PASSES),
        ("random 0", 1, u_end + 128, "first bit of the digest flipped", EXTENSION_FAILS),
        ("delta zeros", 1, 8 * ref.EXTENSION_BYTES - 1, "last bit of the digest flipped", EXTENSION_FAILS),
        ("beta zeros", 2, 31 * 8, "first scalar of ã changed, nothing else adapted: θ changes", MU_FAILS),
        ("random 0", 2, 8 * (a_end + 31), "η changed", MU_FAILS),
        ("beta zeros", 2, 8 * (a_end + 31), "η changed: β = 0 never uses η", PASSES),
        ("beta zeros", 2, 8 * ref.MULTIPLICATION_BYTES - 1, "last bit of μ flipped", MU_FAILS),
    ):
        out.append(cheat(base, runs[base], number, flip(runs[base].messages[number - 1], bit), expected, how))
    for offset, value, how, expected in (
        (0, Q, "first scalar of ã is q", MALFORMED),
        (a_end - 32, 2**256 - 1, "last scalar of ã is 2^256 − 1", MALFORMED),
        (a_end, Q, "η is q", MALFORMED),
        (a_end, Q - 1, "η is q − 1: well-formed, and β = 0 never uses it", PASSES),
    ):
        message = write(runs["beta zeros"].messages[1], offset, value)
        out.append(cheat("beta zeros", runs["beta zeros"], 2, message, expected, how))
    return out + uncorrected("random 0", run)


def vectors() -> dict[str, Any]:
    """Return the vectors of the honest runs and of all cheaters."""
    same = int.from_bytes(draw(48, "same", 0), "big") % Q
    cases: list[tuple[str, dict[int, int], bytes | None, bytes | None]] = [
        ("random 0", {}, None, None),
        ("random 1", {}, None, None),
        ("random 2", {}, None, None),
        ("a_1 = a_2", {0: same, 1: same}, None, None),
        ("inputs 0, 1, q-1", {0: 0, 1: 1, 2: Q - 1}, None, None),
        ("inputs q-1, 0, 1", {0: Q - 1, 1: 0, 2: 1}, None, None),
        ("inputs 0, 0, 0", {0: 0, 1: 0, 2: 0}, None, None),
        ("beta zeros", {}, bytes(XI // 8), None),
        ("beta ones", {}, b"\xff" * (XI // 8), None),
        ("delta zeros", {}, None, bytes(16)),
        ("delta ones", {}, None, b"\xff" * 16),
    ]
    results = {case[0]: honest(case[0], i, *case[1:]) for i, case in enumerate(cases)}
    basics = {
        "TH(tt, 00, 0102)": ref.TH("tt", b"\0", b"\1\2").hex(),
        "XOF(16, row)": ref.XOF(16, "row").hex(),
        "gadget_0": ref.pack(ref.gadget()[:1]).hex(),
        "gadget_sha256": sha(ref.pack(ref.gadget())),
    }
    return {
        "header": HEADER,
        "xi": XI,
        "basics": basics,
        "honest": [vector for _, vector in results.values()],
        "cheats": make_cheats({name: run for name, (run, _) in results.items()}),
    }
