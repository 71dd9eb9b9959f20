"""The test of an upgrade: vertices of an earlier release are filled, upgraded one by one, and used."""
