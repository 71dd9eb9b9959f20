"""The stages of the tests: which make target runs a test, and which changes concern it."""
