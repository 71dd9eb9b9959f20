"""The ways of cheating that the corrections of DKLs23 concern. Each lasts until its `with` block ends."""

from contextlib import contextmanager
from unittest.mock import patch

from mpc import channel, sign
from mpc.group import SECP256K1 as G
from mpc.sign import _commit, _Signer
from mpc.wire import Commitment, SignShare, encode
from tests.mpc.simulator import equivocating, flipped


def offering(role, *culprits):
    """Let the culprits' hellos have this role. A signer with only the paper's multiplication has the role `party`."""

    def open_session(me, protocol, own_role, *arguments, **options):
        return channel.open_session(me, protocol, role if me.public in culprits else own_role, *arguments, **options)

    return patch("mpc.signers.open_session", open_session)


def theta_of_another_extension(culprit):
    """Let the culprit multiply correctly, but compute θ from a changed extension."""
    honest = _Signer.products

    def products(signer):
        if signer._session.me.public == culprit:
            for sender in signer.senders.values():
                sender._extension = flipped(sender._extension, 0)
        return honest(signer)

    return patch.object(_Signer, "products", products)


@contextmanager
def two_nonces(culprit, victim):
    """Let the culprit commit to another nonce for the victim, and multiply and open that. Yield a `deliver`."""
    nonce, signers, init, honest = 77, [], _Signer.__init__, _Signer.products

    def noted(signer, session, *more):
        init(signer, session, *more)
        if session.me.public == culprit:
            signers.append(signer)

    def commitment(_):
        return encode(Commitment(_commit(signers[0].sid, culprit, G.base_mul(nonce).to_bytes(), signers[0]._blind)))

    def products(signer):
        if signer not in signers:
            return honest(signer)
        apart = {victim: signer.senders.pop(victim)}
        messages = honest(signer)
        signer.senders, signer._nonce, signer._nonce_point = apart, nonce, G.base_mul(nonce)
        return messages | honest(signer)

    with (
        patch.object(_Signer, "__init__", noted),
        patch.object(_Signer, "products", products),
        equivocating(culprit, 1, victim, commitment) as deliver,
    ):
        yield deliver


def negated_signature(culprit):
    """Replace the culprit's signature share by the one that gives −s, which the last signer can compute."""
    honest = sign.assemble

    def assemble(shares, *more):
        total = sum(G.decode_scalar(each.w) for each in shares.values())
        forged = SignShare(G.encode_scalar(G.decode_scalar(shares[culprit].w) - 2 * total), shares[culprit].u)
        return honest({**shares, culprit: forged}, *more)

    return patch.object(sign, "assemble", assemble)
