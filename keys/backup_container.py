"""The outer format of a share's backup. This needs no Django."""

import base64
from typing import Final, Literal

from mpc.errors import Malformed
from mpc.wire import Message, decode, encode
from vertex_input.values import unquoted

FORMAT: Final = "vertex-backup/1"
# Values of `purpose` for `seal`: a backup encrypted to the backup key, and one encrypted to a vertex.
BACKUP, TO_VERTEX = "backup", "backup to a vertex"
Kind = Literal["plaintext", "encrypted", "vertex"]


class Container(Message):
    """A backup as it is sent, in base64. ``body``: a `Content`, plain or sealed to the backup key or to one vertex."""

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
            raise Malformed("not a backup of a key share, or only a part of one") from error
