#!/usr/bin/env python
"""The command `vertex` in a checkout, and its other name in the image."""

import sys
from importlib.util import find_spec

if __name__ == "__main__":
    if not all(map(find_spec, ("django", "vertex_input"))):
        sys.exit("Vertex's packages are not installed for this Python. Run `make`, then `. .venv/bin/activate`.")
    from vertex.command import main

    main()
