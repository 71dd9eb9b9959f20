#!/usr/bin/env python
"""The command `vertex` in a checkout, and its other name in the image."""

from vertex.command import main

if __name__ == "__main__":
    main()
