"""The hints and sentences of the console that differ between families of chains."""
