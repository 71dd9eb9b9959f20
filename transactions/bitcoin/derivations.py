"""The proof that an input or an output is the key's. A PSBT only claims a path, so the script is derived here."""

import struct

from transactions.bitcoin.fields import AGAIN, Fields, In, Out, has, key
from transactions.bitcoin.wallet import Wallet, path_text
from transactions.effects import Unreadable

MAX_DEPTH = 10  # steps of a path, because each costs a multiplication on the curve
SCRIPT_TREE = "it has a script tree, and only taproot's key path is supported: use a descriptor tr(KEY)"

Path = tuple[int, ...]


def claimed_path(fields: Fields, kinds: type[In] | type[Out], wallet: Wallet) -> Path | None:
    """Return the path of the derivation that has the key's fingerprint, or None. Other derivations are ignored.

    The derivation's public key is the child at that path. The caller must still check the script.
    """
    fingerprint, claims = wallet.fingerprint, []
    # A taproot derivation begins with the number of the leaves that use its key.
    starts: dict[int, bytes] = {kinds.BIP32_DERIVATION: fingerprint, kinds.TAP_BIP32_DERIVATION: b"\0" + fingerprint}
    for name, value in fields.items():
        if name[0] == kinds.TAP_BIP32_DERIVATION and not value.startswith(b"\0"):
            raise Unreadable(SCRIPT_TREE)
        if name[0] in starts and value.startswith(starts[name[0]]):
            claims.append((name[1:], value.removeprefix(starts[name[0]])))
    if not claims:
        return None
    if len({steps for _, steps in claims}) > 1:
        raise Unreadable("it has several derivations with this key's fingerprint: keep only the one of its script")
    steps = claims[0][1]
    if len(steps) % 4 or len(steps) > 4 * MAX_DEPTH:
        raise Unreadable(f"its derivation is not a path of at most {MAX_DEPTH} steps: use this key's descriptors")
    path = struct.unpack(f"<{len(steps) // 4}I", steps)
    child = wallet.child(path)
    if any(public_key not in (child, child[1:]) for public_key, _ in claims):
        raise Unreadable(f"its derivation names another public key than this key has at {path_text(path)}: {AGAIN}")
    return path


def check_script(fields: Fields, kinds: type[In] | type[Out], wallet: Wallet, path: Path, script: bytes) -> None:
    """Raise Unreadable unless the child at `path` alone spends `script`, and no field claims otherwise."""
    if script != wallet.script(path):
        raise Unreadable(
            f"it claims to be this key's at {path_text(path)}, but its script is not that of {wallet.address(path)}: "
            "make the PSBT with this key's descriptors"
        )
    if has(fields, kinds.REDEEM_SCRIPT, kinds.WITNESS_SCRIPT):
        raise Unreadable("it has a redeem script or a witness script, which its address doesn't use: remove that")
    internal_key = fields.get(key(kinds.TAP_INTERNAL_KEY))
    if internal_key is not None and internal_key != wallet.child(path)[1:]:
        raise Unreadable(f"its taproot internal key is not this key's at {path_text(path)}: {AGAIN}")
