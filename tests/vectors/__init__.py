"""The standards' test vectors, read from the folder that VERTEX_VECTORS names.

These files belong to their authors and are not in this repository. To test with them, put them into a folder and run
`VERTEX_VECTORS=/path/to/folder make check`. `.ci/run` sets the variable if the folder that it names exists. On GitHub,
set the repository variable `VECTORS_REPOSITORY` to the URL of a git repository with these files, or the nightly run
fails.

Without the variable these tests are left out, and the end of the run says so. With it, a missing folder or file fails
them. Whatever the files cover is also compared with a second library or with `tests/references`, on seeded inputs. Our
own vectors are in `tests/mpc/independent`.

Each file is JSON. Bytes are in hex, and other fields are ignored.

* `bip32.json`, from bitcoin/bips, `bip-0032.mediawiki`: the non-hardened steps of vectors 1 and 2, and the xpub of
  vector 5 that holds no point. Form: `steps`: list of `name`, `parent` (xpub), `index`, `child` (xpub). `invalid`: list
  of `name`, `xpub`.
* `bip340.json`, from bitcoin/bips, `bip-0340/test-vectors.csv`, index 0 to 18. Form: `vectors`: list of `index`,
  `public_key`, `message`, `signature`, `valid` (boolean).
* `bip341.json`, from bitcoin/bips, `bip-0341/wallet-test-vectors.json`: the seven inputs of key path spending. Form:
  `vectors`: list of `internal_private_key`, `internal_key`, `root` (empty without a tree), `tweak`,
  `output_private_key`, `output_key`.
* `bip341-wallet.json`, the whole of that file.
* `ethereum-transactions.json`, from ethers-io/ethers.js, `testcases/transactions.json.gz`, unpacked, or a part of it.
  Form: list of `name`, `transaction`, and `unsigned…`, `signed…` and `signature…` for `Legacy`, `Eip155`, `Berlin`,
  `London` and `Cancun`, as in the source.
* `ethereum-typed-data.json`, from ethers-io/ethers.js, `testcases/typed-data.json.gz`, unpacked, or a part of it. Form:
  list of `name`, `domain`, `primaryType`, `types`, `data`, `digest`, as in the source.
* `frost-ed25519.json`, `frost-secp256k1.json`, from RFC 9591, appendix E.
* `frost-bip340.json`, from ZcashFoundation/frost, `frost-secp256k1-tr/tests/helpers/vectors.json`, the signature
  without its first byte.
* `psbt.json`, from bitcoin/bips, the test vectors of BIPs 174, 370 and 371: 55 invalid, 30 valid, and 4 for a signer's
  checks. Form: list of `psbt` (base64), `expected` (`invalid`, `valid` or `signer must refuse`).
* `shake128.json`, from the Keccak team's `ShortMsgKAT_SHAKE128.txt`: messages of whole bytes. Form: list of `msg`,
  `md`.

A file of FROST has `public_key`, `message`, `signature`, `shares` (a scalar for each identifier) and `signers`. For
each signer's identifier, `signers` has `hiding_randomness`, `binding_randomness`, `hiding_nonce`, `binding_nonce`,
`hiding_commitment`, `binding_commitment`, `binding_factor_input`, `binding_factor` and `signature_share`.
"""

import json
import os
from pathlib import Path
from typing import Any

import pytest

from tests.suites.selection import not_in_make_test

VARIABLE = "VERTEX_VECTORS"
NOT_SET = f"{VARIABLE} is not set"
INSTRUCTIONS = "tests/vectors/__init__.py"


def load(name: str) -> Any:
    """Return the content of the file `name`.json. Call it in a test or a fixture, not during import.

    Skips the test if the variable is not set. Fails it if the folder or the file is missing or can't be read.
    """
    not_in_make_test("the standards' vectors")
    if left_out():
        pytest.skip(NOT_SET)
    folder = Path(os.environ[VARIABLE])
    if not folder.is_dir():
        pytest.fail(f"{VARIABLE} names {folder}, which is not a folder. Correct it or unset it.", pytrace=False)
    path = folder / f"{name}.json"
    try:
        return json.loads(path.read_bytes())
    except (OSError, ValueError) as error:
        problem = error.strerror if isinstance(error, OSError) else f"not JSON, {error}"
    pytest.fail(f"{path} can't be read ({problem}). Write it as {INSTRUCTIONS} describes, or unset {VARIABLE}.", False)


def left_out() -> str:
    """Return a line that names the tests that are left out, or "" if the variable is set."""
    if os.environ.get(VARIABLE):
        return ""
    return f"Left out: the standards' test vectors. To run these tests too, set {VARIABLE} (see {INSTRUCTIONS})."
