"""The changes that operators make to peers."""
