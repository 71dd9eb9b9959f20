"""The checks of a request's fields, and of the names that it doesn't declare."""
