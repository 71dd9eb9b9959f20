"""The comparison of a share with what a call states about it, before the call starts a protocol."""

from keys.models import KeyShare
from mpc.schemes import scheme_of
from vertex.errors import ApiError


def check_expected_key(share: KeyShare, public_key: bytes | None, threshold: int | None = None) -> None:
    """Raise ApiError if a request's `expected_pubkey` or `old_threshold` is given, and doesn't match the share."""
    if share.public_key is None:  # the service rejects such a key because of its state
        return
    scheme, own = scheme_of(share.scheme), bytes(share.public_key)
    if public_key is not None and not scheme.matches_key(own, public_key):
        text = f"expected_pubkey doesn't match the public key of this key_id, which is {scheme.external_key(own).hex()}"
        raise ApiError("bad_request_params", text)
    if threshold is not None and threshold != share.threshold:
        raise ApiError(
            "bad_n_and_t_params", f"old_threshold doesn't match this key's threshold, which is {share.threshold}"
        )
