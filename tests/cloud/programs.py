"""`python -m tests.cloud.programs [lock]`: installs sops, age and moto, or writes their locks again."""

import asyncio
import sys
from pathlib import Path

from cluster.programs import Programs, platform
from tests.programs import lock_environment, python_environment

LOCKS = Path(__file__).resolve().parent / "locks"


class CloudPrograms(Programs):
    """Programs whose lock is in this folder, which no wheel has."""

    @property
    def lock(self) -> Path:
        return LOCKS / f"{self.name}-{platform()}.json"


SOPS = CloudPrograms("sops", "sops and age", ("go-sops", "age"), "Only the tests of a cloud KMS need them.")


def install() -> list[Path]:
    """Return the folders of the programs, after installing them if necessary. Raise StartError."""
    return [SOPS.folder(), python_environment(LOCKS / "moto.lock", "moto") / "bin"]


if __name__ == "__main__":
    if sys.argv[1:] == ["lock"]:
        from cluster import conda  # py-rattler starts threads, so no test imports it

        lock_environment(LOCKS / "moto.lock")
        asyncio.run(conda.lock(SOPS))
    else:
        print(f"export PATH={':'.join(map(str, install()))}:$PATH")
