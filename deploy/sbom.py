"""`python -m deploy.sbom FILE` adds the native libraries that wheels bundle to a CycloneDX document.

A list of Python packages hides them, although pycurl alone brings OpenSSL, Kerberos and libssh2 into each worker, and
rebuilding the image updates none of them. A file's name has no usable version, so libcurl is also asked for its parts.
"""

import json
import sys
from collections.abc import Iterator
from hashlib import sha256
from importlib.metadata import distributions
from pathlib import Path
from typing import Any

import pycurl


def bundled_libraries() -> Iterator[dict[str, Any]]:
    """Yield a component for each library that libcurl reports, and for each library file that a wheel bundles."""
    for part in pycurl.version.split()[1:]:  # the first is pycurl itself
        name, _, version = part.partition("/")
        yield {"type": "library", "name": name, "version": version, "description": "Used by pycurl."}
    for package in distributions():
        for file in package.files or ():
            if file.parent.suffix == ".libs":  # where auditwheel puts them
                hashes = [{"alg": "SHA-256", "content": sha256(file.read_binary()).hexdigest()}]
                yield {"type": "file", "name": str(file), "hashes": hashes, "description": f"Part of {package.name}."}


def add_libraries(path: Path) -> None:
    """Add the bundled libraries to the components of a CycloneDX file in JSON."""
    document = json.loads(path.read_text("utf-8"))
    document["components"] += sorted(bundled_libraries(), key=lambda component: component["name"])
    path.write_text(json.dumps(document, indent=2), "utf-8")


if __name__ == "__main__":
    add_libraries(Path(sys.argv[1]))
