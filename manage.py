#!/usr/bin/env python
"""The command `vertex` in a checkout, and its other name in the image."""

import sys
from pathlib import Path

from vertex.command import main

if __name__ == "__main__":
    sys.path.append(str(Path(__file__).parent / "client" / "src"))  # the demo needs the client
    main()
