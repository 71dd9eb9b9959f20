"""The keystore whose keys are in a PKCS#11 token, such as a hardware security module. The journal is in a directory.

The keys never leave the token. They only encrypt other, short keys (`Envelope`), because tokens are slow and limit the
length of their input.

A marker key, labelled with the keystore's id, shows that this is the right token. In another token, a missing key must
not be reported as destroyed.

Approximate capacities according to vendor documentation, as objects / three-holder ECDSA keys / other keys: CloudHSM
hsm1 3,300 / 820 / 1,640; hsm2m 16,666 / 4,160 / 8,320; YubiHSM 2 256 / 60 / 120. Luna's depends on the partition size,
and FIPS mode is simulated too. YubiHSM 2 needs firmware with AES, and NetHSM needs an administrator in its library
configuration. On a full disk, SoftHSM reports half-written keys as stored.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from keystore.base import KeyGone, KeystoreClosed, Tampered
from keystore.journal import FileJournal, Root
from keystore.resealing import reseal
from keystore.sealing import KEY, Envelope, MasterKeys, Sealer, checked_ref, new_ref
from keystore.token import Token
from keystore.token_objects import Place


class Pkcs11Keystore:
    """A keystore with its keys in a PKCS#11 token and its journal in a directory.

    An empty directory gets a new keystore. Raises KeystoreClosed if the token or the master key is not the keystore's,
    KeystoreUnavailable if the token or the directory can't be used now.
    """

    kind = "pkcs11"
    method = "C_DestroyObject"

    def __init__(self, root: Path, token: Token, masters: MasterKeys) -> None:
        # The marker key is made before the header, because a header without a marker key means that the keys were lost.
        self._root = Root(root, masters, ("journal",), lambda identifier: token.make(Place(identifier).marker))
        self.id = self._root.id
        place = token.open_place(self.id)
        if place is None:
            raise KeystoreClosed("this token does not hold the keys of this keystore: check VERTEX_PKCS11_TOKEN")
        self.keys = Pkcs11Keys(token, place)
        self.journal = FileJournal(self._root.parts["journal"], Sealer(masters, self.id, "journal"))
        self._sealed = (self.journal, token.guard.records) if token.guard else (self.journal,)

    def __repr__(self) -> str:
        return f"Pkcs11Keystore({self.id})"

    def uncached_keys(self) -> "Pkcs11Keys":
        self._root.check_present()
        return self.keys

    def check_writable(self) -> None:
        self._root.check_writable()

    def stale(self) -> list[str]:
        """Return the names of the records that are still encrypted under an old master key.

        The token's keys are not included, because they are not encrypted under a master key.
        """
        return [*(name for part in self._sealed for name in part.stale()), *self._root.stale()]

    def reseal(self) -> Iterator[str]:
        """Encrypt all records again under the current master key.

        Yield the name of each record once it is stored.
        """
        return reseal(self._sealed, self._root)


class Pkcs11Keys:
    """The keys of one keystore in a PKCS#11 token.

    No key is cached, so that a key destroyed by one process can't be used by another.
    """

    def __init__(self, token: Token, place: Place) -> None:
        self._token = token
        self._place = place

    def make(self) -> str:
        ref = new_ref()
        self._token.make(self._place.name(ref))
        return ref

    def wrap(self, ref: str, plaintext: bytes, aad: bytes) -> bytes:
        content_key = os.urandom(KEY)
        box = self._token.encrypt(self._place, checked_ref(ref), content_key)
        if box is None:
            raise KeyGone(ref)
        return Envelope.seal(content_key, box, ref, plaintext, aad)

    def unwrap(self, ref: str, sealed: bytes, aad: bytes) -> bytes:
        with suppress(Tampered):  # the token may have returned wrong bytes, which CBC doesn't notice
            return self._open(checked_ref(ref), sealed, aad, confirm=False)
        try:
            return self._open(ref, sealed, aad, confirm=True)
        except Tampered:
            if not self.exists(ref):
                raise KeyGone(ref) from None
            raise

    def _open(self, ref: str, sealed: bytes, aad: bytes, *, confirm: bool) -> bytes:
        box, rest = Envelope.split(sealed)
        content_key = self._token.decrypt(self._place, ref, box, confirm=confirm)
        if content_key is None:
            raise KeyGone(ref)
        return Envelope.open(content_key, rest, ref, aad)

    def destroy(self, ref: str) -> None:
        self._token.destroy(self._place, checked_ref(ref))

    def exists(self, ref: str) -> bool:
        return self._token.exists(self._place, checked_ref(ref))

    def list(self) -> list[str]:
        return sorted(self._token.refs(self._place))
