"""The self-test of ECDSA's multiplication, which needs exact float64 products from the host's BLAS.

With a wrong product, a signer would take an honest party for a cheater, and ban it.
"""

import numpy as np

from mpc.errors import CheckFailed, Malformed
from mpc.hashing import TH, XOF
from mpc.mul import MulReceiver, MulSender
from mpc.params import XI, Q

FAULT = "the multiplication self-test gives a wrong result on this machine"
REMEDY = "install the numpy version in requirements.lock, or use another machine"
_ROW = 16  # bytes of one transfer
_MESSAGE_HASH = "3d5c4a9f5424207f1cf8c05e024213d0baae6db83b015d52c448f1c179de0fdc"


def multiplies_correctly() -> bool:
    """Run both sides of one multiplication with fixed transfers. Return whether message and products are right."""
    psid, delta = _fixed("psid", 32), _fixed("delta", _ROW)
    beta = np.frombuffer(_fixed("beta", XI), np.uint8) & np.uint8(1)
    rows = np.frombuffer(_fixed("rows", XI * _ROW), np.uint8).reshape(XI, _ROW)
    bob = MulReceiver(psid, beta, rows ^ beta[:, None] * np.frombuffer(delta, np.uint8), b"")
    inputs = Q - 1, Q // 3
    shares, message = MulSender(psid, delta, rows, b"").multiply(*inputs, _fixed)
    try:
        products = [(c + d) % Q for c, d in zip(shares, bob.finish(message), strict=True)]
    except (CheckFailed, Malformed):
        return False
    return products == [a * bob.b % Q for a in inputs] and TH("self-test", message).hex() == _MESSAGE_HASH


def _fixed(label: str, size: int) -> bytes:
    return XOF(size, "self-test", label.encode())
