"""The public surface: everything that a release has offered to programs, and that must therefore stay.

`list/` has a file for each area. A line is `subject: word word …`, and each word is one entry. A line whose subject
ends with `requires` is the opposite: it names all that a caller must give, so today's code may require no more.

`python -m tests.surface` adds today's new entries to the list, and removes none. `exceptions.toml` names the entries
that were removed on purpose, with the reason.
"""
