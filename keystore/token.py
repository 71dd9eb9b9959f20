"""Access to AES keys in a PKCS#11 token. The keys never leave the token.

The Python binding initialises the vendor's library without support for threads. So a lock lets only one thread of a
process call the library at a time. A forked process has to initialise the library again.
"""

import os
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from keystore.base import KeystoreClosed, KeystoreUnavailable
from keystore.pin_guard import PinGuard
from keystore.token_login import TokenAccess as TokenAccess
from keystore.token_login import TokenLogin

NONCE = 12
_TAG_BITS = 128
# Seconds that a thread waits for the lock. They don't limit how long a call of the vendor's library takes.
WAIT_SECONDS = 10.0
_initialised: dict[str, int] = {}  # id of the process that initialised a library, by the library's path
_locks: dict[str, threading.Lock] = defaultdict(threading.Lock)  # one lock for each library, by the library's path
os.register_at_fork(after_in_child=_locks.clear)


class Place(NamedTuple):
    """The label of a keystore's keys in the token, and the label of its marker key.

    The marker key shows that this is the right token.
    """

    label: str
    marker: str


class Token:
    """A PKCS#11 token. Its keys are found by label and id (bytes). Raises KeystoreClosed, KeystoreUnavailable.

    Without `guard` a refused PIN is tried again at each call. `final_try` allows the token's last attempt.
    """

    def __init__(self, access: TokenAccess, guard: PinGuard | None = None, *, final_try: bool = False) -> None:
        try:
            import pkcs11
        except ImportError:
            raise KeystoreClosed("install python-pkcs11, which a keystore in a PKCS#11 token needs") from None
        self._pkcs11: Any = pkcs11
        self._access = access
        self.guard = guard
        self._login = TokenLogin(pkcs11, access, guard, final_try=final_try)
        self._session: Any = None
        with self._locked_session():
            pass  # log in now, so that a wrong PIN is reported at once

    def __repr__(self) -> str:
        return f"Token({self._access.label})"

    def make(self, label: str, identifier: bytes) -> None:
        """Create an AES-256 key that is stored in the token and can't be extracted."""
        attribute = self._pkcs11.Attribute
        template = {
            attribute.TOKEN: True,
            attribute.PRIVATE: True,
            attribute.SENSITIVE: True,
            attribute.EXTRACTABLE: False,
            attribute.MODIFIABLE: False,
            attribute.ENCRYPT: True,
            attribute.DECRYPT: True,
            attribute.WRAP: False,
            attribute.UNWRAP: False,
            attribute.SIGN: False,
            attribute.VERIFY: False,
            attribute.DERIVE: False,
        }
        with self._locked_session() as session:
            session.generate_key(
                self._pkcs11.KeyType.AES, 256, id=identifier, label=label, store=True, template=template
            )

    def encrypt(self, place: Place, identifier: bytes, plaintext: bytes, aad: bytes) -> bytes | None:
        """Encrypt with AES-GCM. Return ``nonce ‖ ciphertext ‖ tag``, or None if the token has no such key."""
        nonce = os.urandom(NONCE)
        sealed = self._with_key(place, identifier, lambda key: key.encrypt(plaintext, **self._gcm(nonce, aad)))
        return None if sealed is None else nonce + sealed

    def decrypt(self, place: Place, identifier: bytes, sealed: bytes, aad: bytes) -> bytes | None:
        """Decrypt a value that `encrypt` returned. Return None if its key was destroyed.

        Raises ValueError if the value doesn't authenticate.
        """
        return self._with_key(place, identifier, lambda key: self._decrypted(key, sealed, aad))

    def _decrypted(self, key: Any, sealed: bytes, aad: bytes) -> bytes:
        """Decrypt a value. Raise ValueError if the value is invalid, KeystoreUnavailable if the token is broken.

        Vendors report an invalid value by different errors. So after any error, a test value shows whether the token
        still works.
        """
        try:
            return bytes(key.decrypt(sealed[NONCE:], **self._gcm(sealed[:NONCE], aad)))
        except (self._pkcs11.PKCS11Error, ValueError) as error:
            probe = self._gcm(os.urandom(NONCE), aad)
            if key.decrypt(key.encrypt(b"probe", **probe), **probe) != b"probe":
                raise KeystoreUnavailable("the token can't decrypt a value that it has just encrypted") from error
            raise ValueError("the value was changed, or belongs to another key") from error

    def destroy(self, place: Place, identifier: bytes) -> None:
        """Call C_DestroyObject for every key with this id, and verify that none is left."""
        with self._locked_session() as session:
            for key in self._find_keys(session, place.label, identifier):
                key.destroy()
            if self._find_keys(session, place.label, identifier):
                raise KeystoreUnavailable("the token still has the key that it should have destroyed")
            self._check_marker(session, place)

    def identifiers(self, place: Place) -> list[bytes]:
        """Return the ids of all keys of a keystore."""
        with self._locked_session() as session:
            found = [bytes(key[self._pkcs11.Attribute.ID]) for key in self._find_keys(session, place.label)]
            self._check_marker(session, place)
            return found

    def exists(self, place: Place, identifier: bytes) -> bool:
        return self._with_key(place, identifier, lambda key: b"") is not None

    def has_label(self, label: str) -> bool:
        """Return whether there is any key with this label."""
        with self._locked_session() as session:
            return bool(self._find_keys(session, label))

    def _with_key(self, place: Place, identifier: bytes, use: Callable[[Any], bytes]) -> bytes | None:
        with self._locked_session() as session:
            found = self._find_keys(session, place.label, identifier)
            if found:
                return bytes(use(found[0]))
            self._check_marker(session, place)
            return None

    def _check_marker(self, session: Any, place: Place) -> None:
        """Raise KeystoreUnavailable if the marker key is missing.

        Without this check, all keys would seem to be destroyed if the login has ended or this is the wrong token.
        Pass the ``session`` that found no key. If its login has ended, it can't find the marker key either.
        """
        if not self._find_keys(session, place.marker):
            self._close_session()  # the login may have ended, so log in again at the next call
            raise KeystoreUnavailable("this keystore's keys are no longer in the token; check VERTEX_PKCS11_TOKEN")

    def _find_keys(self, session: Any, label: str, identifier: bytes | None = None) -> list[Any]:
        attribute = self._pkcs11.Attribute
        wanted = {attribute.CLASS: self._pkcs11.ObjectClass.SECRET_KEY, attribute.LABEL: label}
        if identifier is not None:
            wanted[attribute.ID] = identifier
        return list(session.get_objects(wanted))

    def _gcm(self, nonce: bytes, aad: bytes) -> dict[str, Any]:
        parameters = self._pkcs11.GCMParams(nonce, aad, _TAG_BITS)
        return {"mechanism": self._pkcs11.Mechanism.AES_GCM, "mechanism_param": parameters}

    @contextmanager
    def _locked_session(self) -> Iterator[Any]:
        """Yield the session with the token, and let other threads wait meanwhile.

        After an error the session is closed, so that the next call logs in again.
        """
        lock = _locks[self._access.module]
        if not lock.acquire(timeout=WAIT_SECONDS):
            raise KeystoreUnavailable(f"the token stayed busy for {WAIT_SECONDS:g} s; try again later")
        try:
            if self._session is None:
                self._session = self._open_session()
            yield self._session
        except self._pkcs11.PKCS11Error as error:
            self._close_session()
            raise KeystoreUnavailable(f"the token refuses the call: {type(error).__name__}") from error
        finally:
            lock.release()

    def _open_session(self) -> Any:
        module = self._access.module
        library = self._pkcs11.lib(module)
        if _initialised.setdefault(module, os.getpid()) != os.getpid():
            library.reinitialize()
            _initialised[module] = os.getpid()
        return self._login.open_session(library)

    def _close_session(self) -> None:
        """End the session with the token. The next call logs in again."""
        session, self._session = self._session, None
        if session is not None:
            try:
                session.close()
            except self._pkcs11.PKCS11Error:
                pass  # the session is closed already
