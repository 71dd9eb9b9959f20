"""`python -m tests.deploy.charts.programs [lock]`: installs Helm and prints its path, or writes all locks again."""

import asyncio
import sys
from pathlib import Path

from cluster.programs import Programs, platform


class ChartPrograms(Programs):
    """Programs that Debian lacks. Their lock is in this folder, which no wheel has."""

    @property
    def lock(self) -> Path:
        return Path(__file__).resolve().parent / "locks" / f"{self.name}-{platform()}.json"


HELM = ChartPrograms("helm", "Helm's programs", ("kubernetes-helm",), "Only the tests of the charts need them.")
KUBERNETES = ChartPrograms(
    "kubernetes",
    "Kubernetes and etcd",
    ("kubernetes-server=1.34", "kubernetes-client=1.34", "etcd"),
    "Only the long tests of the charts need them.",
)

if __name__ == "__main__":
    if sys.argv[1:] == ["lock"]:
        from cluster import conda  # py-rattler starts threads, so no test imports it

        for programs in (HELM, KUBERNETES):
            asyncio.run(conda.lock(programs))
    else:
        print(HELM.folder() / "helm")
