"""The errors of all protocols. They name the parties that are to blame, and say whether to ban them.

A party is blamed only for messages that it has signed (cryptography.md, sections 2 and 9). The channel drops a frame
with an invalid signature without an error.
"""

from collections.abc import Iterable


class ProtocolError(Exception):
    """Base of all errors that end a protocol run."""


class Malformed(ProtocolError):
    """Bytes that do not parse, for example because of a wrong length or an invalid point.

    This error names no party. A caller that knows which party signed the bytes raises `Blame` of that party instead.
    """


class CheckFailed(ProtocolError):
    """A failed check of the oblivious transfers or the multiplication: the other party cheated.

    The caller must raise `Blame(..., ban=True)` of that party, because it may have learnt a part of a secret.
    """

    def __init__(self, check: str) -> None:
        super().__init__(f"check failed: {check}")
        self.check = check


class Blame(ProtocolError):
    """The end of a run because some parties cheated.

    `culprits`: their identities (32 bytes each). `ban`: True if the oblivious-transfer state with the culprits must be
    durably destroyed before anything else is sent. `evidence`: bytes that prove the fault to other parties (see
    `mpc.dealing.judge`), or empty if there is no proof.
    """

    def __init__(self, culprits: Iterable[bytes], reason: str, *, ban: bool = False, evidence: bytes = b"") -> None:
        super().__init__(reason)
        self.culprits = frozenset(culprits)
        self.reason = reason
        self.ban = ban
        self.evidence = evidence


class Abort(ProtocolError):
    """The end of a run for which no party can be blamed."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class UnsupportedSigners(Abort):
    """The end of a signature whose `signers` (32 bytes each) don't offer this multiplication. It bans no party."""

    def __init__(self, signers: Iterable[bytes]) -> None:
        super().__init__("a signer doesn't offer the corrected multiplication")
        self.signers = frozenset(signers)


class ParameterMismatch(Abort):
    """The end of a session whose parties have different parameters. `field` names the first parameter that differs."""

    def __init__(self, field: str) -> None:
        super().__init__(f"parameters differ: {field}")
        self.field = field
