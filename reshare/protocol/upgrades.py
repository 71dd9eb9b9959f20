"""The refusal to reshare with parties that run an outdated reshare protocol, for rooms and peers alike.

The guard is in `mpc.hello`, which lets nobody deal unless all hellos state the same protocol. This module explains it.
"""

from collections.abc import Collection

from mpc.identity import encode_keygen_id
from mpc.params import RESHARE_PROTOCOLS
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError


class UpgradeRequired(ApiError):
    """The error for a reshare whose hellos show that these parties (32 bytes each) must upgrade."""

    def __init__(self, parties: Collection[bytes]) -> None:
        text = upgrade_advice(", ".join(sorted(map(encode_keygen_id, parties))))
        super().__init__("executor_result", f"{text}. Retry in a new room", code=ErrorCode.UPGRADE_REQUIRED)


def is_outdated(protocol: str) -> bool:
    """Return whether a party that states this reshare protocol must upgrade before it can reshare with this vertex."""
    return protocol in RESHARE_PROTOCOLS[:-1]


def upgrade_advice(names: str) -> str:
    """Return the sentence that tells a caller who must upgrade."""
    return (
        f"{names} must upgrade Vertex before this reshare, because the reshare protocol there is outdated. The key "
        "still signs. If such a holder is leaving, you can also reshare without it"
    )
