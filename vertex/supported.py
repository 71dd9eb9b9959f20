"""The check of the system and of Python's version. As a script, it exits with the problem.

The Makefile runs it with each Python that it finds, so it must also load in old ones.
"""

import sys

OLDEST, NEWEST = 11, 13  # minor versions of Python 3; coincurve has no build for 3.14


def problem(system: str = sys.platform, version: "tuple[int, int]" = sys.version_info[:2]) -> str:
    """Return why Vertex's processes can't run here. Return "" if they can."""
    if system != "linux":
        return f"Vertex needs Linux, and this system is {system}. Use a virtual machine, a container or WSL 2."
    if not (3, OLDEST) <= version <= (3, NEWEST):
        return f"Vertex needs Python 3.{OLDEST} to 3.{NEWEST}, and this is {version[0]}.{version[1]}."
    return ""


if __name__ == "__main__":
    sys.exit(problem() or None)
