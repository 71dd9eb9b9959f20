"""The keystore, which encrypts key shares under keys outside the database. Destroying such a key erases its share.

``base`` is the interface. ``files``, ``pkcs11`` and ``vault`` implement it, with shared code in ``sealing``.
"""

from keystore.base import (
    InvalidName,
    Journal,
    JournalChanged,
    JournalExists,
    KeyGone,
    Keys,
    Keystore,
    KeystoreClosed,
    KeystoreError,
    KeystoreUnavailable,
    RootKeyLost,
    Tampered,
)
from keystore.opening import keystore

__all__ = [
    "InvalidName",
    "Journal",
    "JournalChanged",
    "JournalExists",
    "KeyGone",
    "Keys",
    "Keystore",
    "KeystoreClosed",
    "KeystoreError",
    "KeystoreUnavailable",
    "RootKeyLost",
    "Tampered",
    "keystore",
]
