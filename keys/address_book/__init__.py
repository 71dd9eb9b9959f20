"""The address book, which names recipients and tokens, and the effects of signatures in words."""
