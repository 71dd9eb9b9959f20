"""The files of a recovered key, in the forms that wallets import, and the command `vertex kit convert`.

There is no mnemonic. An account's `.hex` and `.wif` files hold its key before any taproot tweak, and reveal the whole
key when combined with the chain code.
"""

import hashlib
import json
import os
import unicodedata
import uuid
from argparse import Namespace
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import wallycore as wally
from Crypto.Hash import keccak
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from vertex_input.errors import InputError
from vertex_input.files import read_text

from mpc.secret import Secret
from transactions import ethereum, solana
from transactions.bitcoin.addresses import NETWORKS
from transactions.bitcoin.wallet import Wallet, path_text
from vertex.kits.whole_key import WholeKey, read_path, read_whole_key
from vertex.kits.writing import check_new, write_folders

SCRYPT = {"n": 2**17, "r": 8, "p": 1, "dklen": 32}  # needs 128 MiB
# The paths of the addresses on a key's page: Bitcoin's is at m/0/0, and the others are those of the key itself.
_SHOWN: dict[str, list[tuple[int, ...]]] = {"ecdsa": [(), (0, 0)], "bip340": [(0, 0)], "ed25519": [()]}
_NOTE = """\
Which file goes into which wallet

{}
Vertex          key.json, with `vertex-client import --file`

Compare the wallet's first address with addresses.txt. For Bitcoin (network:
{network}) that is the line m/0/0. If it differs, the wallet was given the wrong
file or network, and no funds are lost. For more accounts:
  vertex kit convert key.json --network {network} --path m/0/7 --out FOLDER

All files except this one and addresses.txt are secret."""
_DESCRIPTORS = """\
Sparrow, BDK    descriptors.txt. Its second line is for change addresses.
Bitcoin Core    descriptors.txt, with importdescriptors. Set "timestamp": 0,
                and "internal": true for the second line."""
_WALLETS = {
    "ecdsa": f"""\
Ethereum        m.hex, as a private key. --password-file adds m.keystore.json.
Electrum        zprv.txt, as a master key. For the one address of a path,
                import its file, such as m.electrum.txt or m-0-0.electrum.txt.
                With xprv.txt or a .wif file, Electrum shows an empty wallet.
{_DESCRIPTORS}""",
    "bip340": f"{_DESCRIPTORS}\nElectrum        none, because this is a taproot key",
    "ed25519": "Solana          none, because wallets need a seed. Use `vertex kit sign`.",
}


def convert(options: Namespace) -> Iterator[str]:
    """Write the files of a key that is already whole."""
    yield from Output.of(options).write([read_whole_key(options.file, options.scheme)])
    if options.scheme:
        yield "Compare these addresses with your records, because a wrong --scheme can give an unrelated key."


def left_out(causes: Sequence[str]) -> Iterator[str]:
    """Yield the last lines of a recovery that has not used all of its input."""
    yield from (f"Not used: {cause}" for cause in causes)
    if causes:
        yield "The keys above are complete. If the unused files belong to other keys, those were NOT recovered."


@dataclass(frozen=True, eq=False)
class Output:
    """The user's choice of a new folder, a Bitcoin network, further paths, and a password for Ethereum keystores."""

    folder: Path
    network: str
    paths: list[tuple[int, ...]]
    password: Secret | None

    @staticmethod
    def of(options: Namespace) -> "Output":
        """Return the checked options. Raises InputError."""
        check_new(options.out)
        password = _password(options.password_file) if options.password_file else None
        return Output(options.out, options.network, list(map(read_path, options.path)), password)

    def write(self, keys: Iterable[WholeKey]) -> Iterator[str]:
        """Write a subfolder for each key, and then yield its addresses."""
        folders, seen = {}, Counter[str]()
        for key in {(key.name, key.chain_code): key for key in keys}.values():
            seen[key.name] += 1  # a key that was imported twice can have two chain codes
            name = key.name if seen[key.name] == 1 else f"{key.name}-{seen[key.name]}"
            folders[name] = {file: f"{text}\n" for file, text in self._files(key)}
        write_folders(self.folder, folders)
        for name, files in folders.items():
            yield f"Wrote {self.folder / name}"
            yield from (f"  {line}" for line in files["addresses.txt"].splitlines())
        yield "See README.txt in that folder for which file to import into which wallet."
        yield (
            "Anyone with these files can spend without any policy. Move the funds or import the key, then destroy the "
            "files."
        )

    def _files(self, key: WholeKey) -> Iterator[tuple[str, str]]:
        paths = list(dict.fromkeys(_SHOWN[key.scheme] + self.paths))
        yield "README.txt", _NOTE.format(_WALLETS[key.scheme], network=self.network)
        yield "key.json", key.reveal_json()
        lines = (f"{path_text(path)} {address}" for path in paths for address in self._addresses(key, path))
        yield "addresses.txt", "\n".join(lines)
        if key.scheme == "ed25519":
            return  # a wallet would take a bare scalar for a seed, and show another address
        wallet = self._wallet(key)
        xprv = wallet.xprv(key.secret.reveal())
        yield "xprv.txt", xprv
        if key.scheme == "ecdsa":
            yield "zprv.txt", wallet.zprv(key.secret.reveal())
        yield "descriptors.txt", "\n".join(wallet.descriptors_with(xprv))
        for path in paths:
            child, name = key.child(path), path_text(path).replace("/", "-")
            secret = child.secret.reveal()
            yield f"{name}.hex", secret.hex()
            wif = wally.base58check_from_bytes(NETWORKS[self.network].wif + secret + b"\x01")
            yield f"{name}.wif", wif
            if key.scheme == "ecdsa":
                yield f"{name}.electrum.txt", f"p2wpkh:{wif}"
            if key.scheme == "ecdsa" and self.password is not None:
                yield f"{name}.keystore.json", _keystore(child, self.password)

    def _addresses(self, key: WholeKey, path: tuple[int, ...]) -> Iterator[str]:
        if key.scheme == "ecdsa":
            yield f"ethereum {ethereum.address_of(key.child(path).public_key)}"
        if key.scheme == "ed25519":
            yield f"solana {solana.address_of(key.child(path).public_key)}"
        else:
            yield f"bitcoin {self._wallet(key).address(path)}"

    def _wallet(self, key: WholeKey) -> Wallet:
        return Wallet(key.public_key, key.chain_code, key.scheme == "bip340", self.network)


def _password(path: Path) -> Secret:
    """Refuse a password that wallets read differently: some trim it, and some normalise it."""
    text = read_text(path, 1_024).strip("\n")
    if not text or "\n" in text or text != text.strip():
        raise InputError(f"{path} must contain a password on one line, without leading or trailing spaces")
    if not unicodedata.is_normalized("NFKC", text):
        cause = "contains a character that some wallets normalise, such as ² or a combining accent"
        raise InputError(f"the password in {path} {cause}. Use only ASCII characters")
    return Secret(text.encode())


def _keystore(key: WholeKey, password: Secret) -> str:
    """Return a key in version 3 of Ethereum's Web3 Secret Storage."""
    salt, counter = os.urandom(32), os.urandom(16)
    derived = hashlib.scrypt(password.reveal(), salt=salt, maxmem=2**28, **SCRYPT)
    encrypted = Cipher(algorithms.AES(derived[:16]), modes.CTR(counter)).encryptor().update(key.secret.reveal())
    crypto = {
        "cipher": "aes-128-ctr",
        "cipherparams": {"iv": counter.hex()},
        "ciphertext": encrypted.hex(),
        "kdf": "scrypt",
        "kdfparams": {**SCRYPT, "salt": salt.hex()},
        "mac": keccak.new(data=derived[16:] + encrypted, digest_bits=256).hexdigest(),
    }
    address = ethereum.address_of(key.public_key)[2:].lower()
    return json.dumps({"version": 3, "id": str(uuid.uuid4()), "address": address, "crypto": crypto})
