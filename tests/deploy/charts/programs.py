"""`python -m tests.deploy.charts.programs [lock]`: installs Helm and prints its path, or writes its lock again."""

import asyncio
import sys
from pathlib import Path

from cluster.programs import Programs, platform


class Helm(Programs):
    """Helm, which Debian lacks. The lock is in this folder, which no wheel has."""

    @property
    def lock(self) -> Path:
        return Path(__file__).resolve().parent / "locks" / f"helm-{platform()}.json"


HELM = Helm("helm", "Helm's programs", ("kubernetes-helm",), "Only the tests of the charts need them.")

if __name__ == "__main__":
    if sys.argv[1:] == ["lock"]:
        from cluster import conda  # py-rattler starts threads, so no test imports it

        asyncio.run(conda.lock(HELM))
    else:
        print(HELM.folder() / "helm")
