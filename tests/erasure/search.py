"""The search for a vertex's secrets in the memory of the workers that a test has started."""

import base64
import struct
from contextlib import suppress
from pathlib import Path

import psycopg
from django.test import override_settings

from keys.shares.storage import associated_data, share_aad
from keystore.files import FileKeystore
from keystore.sealing import MasterKeys
from mpc.shares import PairState, Share


def secrets_of(share):
    """Return a live share's secrets by name. This takes no epoch's lock, which would keep the fact pending."""
    vertex, found = share.vertex, {}
    keys = FileKeystore(vertex.keystore, MasterKeys(bytes.fromhex(vertex.master_key))).keys

    def unwrap(name, ref, sealed, aad):
        found[f"key file of {name}"] = (file := (vertex.keystore / "keys" / ref).read_bytes())[-48:-16]
        found[f"data key of {name}"] = keys._sealer.unseal(ref, file)
        return keys.unwrap(ref, sealed, aad)

    with psycopg.connect(vertex.database_url) as database, override_settings(VERTEX_NAME=vertex.name):
        query = "SELECT id, gid, scheme, data_key, sealed_share FROM keys_keyshare WHERE id = %s"
        key_id, gid, scheme, ref, sealed = database.execute(query, [share.key_id]).fetchone()
        plain = unwrap(f"{scheme} share", ref, sealed, share_aad(key_id=key_id, gid=gid, scheme=scheme))
        found[f"{scheme} share"] = Share.decode(plain).secret.reveal()
        query = "SELECT peer, data_key, sealed FROM keys_pairstate WHERE share_id = %s AND sealed IS NOT NULL"
        for peer, ref, sealed in database.execute(query, [key_id]):
            name = f"pair {peer.hex()[:8]}"
            pair = PairState.decode(unwrap(name, ref, sealed, associated_data("pair/1", gid, peer)))
            found[f"seed of {name}"] = pair.zero_seed.reveal()
            found[f"OT secret of {name}"] = pair.bob.encode()[-32:]
    return found


def _forms(secret):
    """Yield 32 bytes in base64 at each alignment, and in both byte orders raw, in hex and as a Python integer."""
    for skipped in range(3):
        yield base64.b64encode(secret[skipped : skipped + 30])
    for ordered in (secret, secret[::-1]):
        yield ordered
        yield ordered.hex().encode()
        yield struct.pack("8I", *(int.from_bytes(ordered) >> 30 * digit & 2**30 - 1 for digit in range(8)))


def children(pid):
    """Yield a process's children, except those that have ended and are not reaped yet."""
    for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        with suppress(FileNotFoundError, ProcessLookupError):
            if Path(f"/proc/{child}/cmdline").read_bytes():
                yield int(child)


def found_in(pid, secrets):
    """Return the names of the secrets that are in a process's writable memory."""
    regions = []
    with Path(f"/proc/{pid}/mem").open("rb", buffering=0) as memory:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            addresses, rights, *_ = line.split()
            start, end = (int(address, 16) for address in addresses.split("-"))
            if rights.startswith("rw"):
                with suppress(OSError):  # the process has just unmapped it
                    memory.seek(start)
                    regions.append(memory.read(end - start).replace(bytes(4096), bytes(32)))
    content = b"".join(regions)
    return {name for name, secret in secrets.items() if any(form in content for form in _forms(secret))}
