"""`python -m vertex`: the command `vertex`."""

from vertex.command import main

if __name__ == "__main__":
    main()
