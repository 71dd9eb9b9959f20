"""The format of a share's backup. This needs no Django."""

import base64
from datetime import UTC, datetime
from typing import Annotated, Final, Literal

from msgspec import Meta
from vertex_input.values import unquoted

from mpc.errors import Malformed
from mpc.shares import Share, UncheckedShare
from mpc.wire import Count, Hash, Identities, Message, SecretMessage, decode, encode

FORMAT: Final = "vertex-backup/1"
# Values of `purpose` for `seal`: a backup and a rescue backup encrypted to the backup key, and a backup to a vertex.
BACKUP, RESCUE, TO_VERTEX = "backup", "rescue backup", "backup to a vertex"
Kind = Literal["plaintext", "encrypted", "vertex", "rescue"]
NOT_IMPORTABLE: Final = "a rescue backup can't be imported: recover the key with `vertex kit recover-backups`"


class Container(Message):
    """A backup as sent, in base64.

    ``body``: a `Content`, plain or sealed to the backup key or to one vertex. For the kind `rescue`, a `RescueContent`
    sealed to the backup key.
    """

    format: Literal["vertex-backup/1"]
    kind: Kind
    body: bytes

    def text(self) -> str:
        return base64.b64encode(encode(self)).decode()

    @staticmethod
    def parse(text: str) -> "Container":
        """Decode a backup from its base64 text, which may be wrapped. Raise Malformed if the text is not a backup."""
        try:
            return decode(Container, base64.b64decode("".join(unquoted(text).split()), validate=True))
        except (ValueError, Malformed) as error:
            raise Malformed("not a backup of a key share, or an incomplete one") from error


Seconds = Annotated[int, Meta(ge=0, lt=2**37)]  # Unix time in seconds


class Content(SecretMessage):
    """The content of a backup: a share with all its data except the state for oblivious transfers.

    ``identity``: the secret half of the party's identity key. ``banned``: the banned counterparties, sorted.
    """

    identity: Hash
    generation: Count
    made_at: Seconds
    banned: Identities
    share: UncheckedShare

    @property
    def time(self) -> datetime:
        return datetime.fromtimestamp(self.made_at, UTC)


class RescueContent(SecretMessage):
    """The content of a rescue backup. It has no identity key, so that no vertex can act as the share's party."""

    generation: Count
    made_at: Seconds
    share: UncheckedShare

    @property
    def time(self) -> datetime:
        return datetime.fromtimestamp(self.made_at, UTC)


def parse_content(body: bytes) -> tuple[Content, Share]:
    """Decode and check the content of a decrypted backup. Return the content and its share.

    Raise Malformed if the content is invalid.
    """
    content = decode(Content, body)
    share = content.share.check()
    if content.banned != tuple(sorted({*content.banned} & {*share.identities} - {share.identity})):
        raise Malformed("the bans are not a sorted list of this share's counterparties")
    return content, share
