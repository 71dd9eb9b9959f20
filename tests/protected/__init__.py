"""Generated tests that no route and no evidence loosens a protected fact, or shows a user the data of another."""
