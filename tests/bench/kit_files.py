"""`python -m tests.bench.kit_files [KEYS]`: CPU time and peak memory of `vertex kit verify`, for 10 and 100 keys.

Each kit is of another BIP340 key, with three parties and 2 of 3 custodians. Making the kits takes minutes.
"""

import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster.bench.figures import Figure, say
from keys.kits.custodians import fingerprint
from keys.kits.files import KIT, block
from mpc.wire import encode
from tests.mpc.kits import kit_parties, request_for
from tests.mpc.simulator import Network, identities, run_keygen

REQUEST = request_for(2, "ABC")
# VmHWM begins anew with each program, but the peak of `getrusage` includes the parent's.
VERIFIER = r"""
import re, sys, time
from keys.kits.command import main
begun = time.process_time()
assert main(sys.argv[1:]) == 0
print([time.process_time() - begun, int(re.search(r"VmHWM:\s*(\d+)", open("/proc/self/status").read())[1]) / 1024])
"""


def verification(path, public_keys):
    """Return the CPU seconds without the start, and the peak MiB, of a new process that verifies a file."""
    command = [sys.executable, "-c", VERIFIER, "verify", path, "--threshold=2"]
    command += [f"--custodian={fingerprint(each.key)}" for each in REQUEST.custodians]
    command += [f"--public-key={each.hex()}" for each in public_keys]
    return json.loads(subprocess.check_output(command, text=True).splitlines()[-1])


def measure(many=100):
    few, public_keys, making, results = max(1, many // 10), [], 0.0, []
    with tempfile.TemporaryDirectory() as folder, (Path(folder) / "kits").open("w") as file:
        for count in range(1, many + 1):
            shares = run_keygen(identities("ABC"), 2, scheme="bip340")
            begun = time.process_time()
            kit, *_ = Network().run(kit_parties(shares, "ABC", REQUEST)).values()
            making += (time.process_time() - begun) / 3
            print(block(KIT, encode(kit)), file=file, flush=True)
            public_keys.append(kit.header.public_key)
            if count in (few, many):
                say(f"verifying {count} kits")
                seconds, memory = verification(file.name, public_keys)
                results.append((making / count, seconds / count, memory))
    bars = {"making, CPU s a key and party": 1.25, "verifying, CPU s a key": 1.25, "verifying, peak MiB": 1.05}
    for (name, bar), small, large in zip(bars.items(), *results, strict=True):
        more = {f"{few} keys": small, f"{many} keys": large}
        yield Figure(f"kits of {many} keys against {few}: {name}", large / small, "times", bar, more)


if __name__ == "__main__":
    for figure in measure(*map(int, sys.argv[1:])):
        figure.show()
