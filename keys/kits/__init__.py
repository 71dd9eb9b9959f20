"""The files of recovery kits, and the offline command `vertex kit`. This package needs no Django."""
