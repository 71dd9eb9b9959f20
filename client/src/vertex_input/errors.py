"""The error of all readers."""


class InputError(ValueError):
    """Input that can't be read without guessing. The message never repeats the input, which may be a secret."""
