"""The compatibility corpus: data that earlier versions of the product have stored.

Each file has the data that one version of this project has stored: shares, states of pairs, a session that was parked
half-way (its seed and the messages it had received), public statements and receipts. It also has the values that they
must decode to. Every later version must be able to read them. The one exception is a parked session, which ends when
the protocol's version changes.

Files are only added, never changed. `python -m tests.keys.corpus NAME SCHEME` writes `NAME.json` with the current code
and refuses to overwrite a file. A change that can't read these files needs a migration.

`kits/` has a recovery kit of each scheme, the keys of both custodians and of a recovering machine, and the first
custodian's pieces and drills. `custodian-1-encrypted.txt` is that custodian's key with a passphrase. The private key,
chain code and passphrase are in `tests/vertex/kits/offline.py`.

`keystores/tpm.json` has the files of a keystore with a TPM root key, the contents of the TPM's indices, and three
sealed shares. `keystores/journal-*.json` have unsealed journal entries.

`backups/` has the backup directories of both holders of a key, the list of a's shares, and the backup key.

The secrets in them were made for these tests and protect nothing.
"""

import base64
import json
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
FILES = sorted(HERE.glob("*.json"))


def text(data: bytes) -> str:
    return base64.b85encode(data).decode()


def data(encoded: str) -> bytes:
    return base64.b85decode(encoded)


def read(path: Path) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(path.read_text())
    return found
