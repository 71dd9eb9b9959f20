"""`vertex kit` in the test's process, and the corpus's kits, which two parties made for 2 of 2 custodians."""

import io
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from types import SimpleNamespace

from mpc.schemes import SCHEMES
from vertex.kits.command import main

CORPUS = Path(__file__).parents[2] / "keys/corpus/kits"
CUSTODIANS = [CORPUS / f"custodian-{number}.txt" for number in (1, 2)]
MACHINE = CORPUS / "machine.txt"
SECRET, CHAIN_CODE = bytes([1] * 32), bytes(range(32))  # on secp256k1 its y is odd
PASSWORD = "correct horse ü"


def attempt(*arguments):
    """Return the exit code, the output and the errors, which must not show the corpus's secrets."""
    with redirect_stdout(io.StringIO()) as out, redirect_stderr(io.StringIO()) as err:
        code = main(list(map(str, arguments)))
    shown = out.getvalue() + err.getvalue()
    assert not any(each in shown for each in (SECRET.hex()[:20], CHAIN_CODE.hex(), "xprv9", "tprv8", PASSWORD))
    return code, out.getvalue(), err.getvalue()


def run(*arguments):
    code, out, err = attempt(*arguments)
    assert (code, err) == (0, ""), err
    return out


def refusal(*arguments):
    code, out, err = attempt(*arguments)
    assert code == 1, out
    return err


def shown(key):
    """Return the public half and the fingerprint of a key's file."""
    return [line.split()[-1] for line in run("show", "--key", key).splitlines()]


def to(machine=MACHINE):
    public, fingerprint = shown(machine)
    return "--to", public, "--fingerprint", fingerprint


def frozen(scheme):
    """Return the corpus's key as a vertex stores it, with its `name` for users and the file of its `kit`."""
    group = SCHEMES[scheme].group
    public = group.base_mul(group.decode_scalar(SECRET)).to_bytes()
    name, kit = SCHEMES[scheme].external_key(public).hex(), CORPUS / f"{scheme}.txt"
    return SimpleNamespace(scheme=scheme, public_key=public, chain_code=CHAIN_CODE, name=name, kit=kit)


def recovered(folder, kits, *options, custodians=CUSTODIANS):
    """Let the custodians open a file of kits for a new machine. Return the folder in which that recovers the keys."""
    machine, pieces = folder / "machine.key", []
    run("new", "--key", machine, "--no-passphrase")
    for number, key in enumerate(custodians):
        pieces += ["--piece", folder / f"{number}.pieces"]
        run("open", kits, "--key", key, *to(machine), "--out", pieces[-1])
    run("recover", kits, "--key", machine, *pieces, "--out", folder / "keys", *options)
    return folder / "keys"


def with_password(folder):
    (folder / "password").write_text(f"{PASSWORD}\n", "utf-8")
    return "--password-file", folder / "password"


def contents(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
