"""Automatic backups: an encrypted file of every active share, in a directory that operators have approved.

`passes` runs `keeper`, which writes, checks and deletes the files in `directory`. `replacement` decides when an old
file may go, and `news` stores what other holders declare. The commit rule reads none of this, so a backup never holds
a vote or a refresh.
"""
