"""The build hook that reads the package's dependencies from the requirements files."""

from pathlib import Path
from typing import Any

from hatchling.metadata.plugin.interface import MetadataHookInterface


class Requirements(MetadataHookInterface):
    """A hook that sets the dependencies and the extra `demo`."""

    def update(self, metadata: dict[str, Any]) -> None:
        metadata["dependencies"] = self._read("requirements.txt")
        metadata["optional-dependencies"] = {"demo": self._read("requirements/demo.txt")}

    def _read(self, name: str) -> list[str]:
        lines = (Path(self.root) / name).read_text("utf-8").splitlines()
        return [requirement for line in lines if (requirement := line.partition("#")[0].strip())]
