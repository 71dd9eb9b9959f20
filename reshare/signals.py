"""Signals of `reshare`.

* `batch_finished`: some keys of the move `move_id` have finished their protocol. It is sent after the commit, and can
  be lost.
* `news_for_peers`: a party outside the room may wait for what the `Key` `key_id` has learned about the generation
  `gid`.
* `backups_declared`: this vertex has declared the state of some automatic backups. `declared` has the parties that
  should learn each encoded declaration. It is sent after the commit, and can be lost.
"""

from django.dispatch import Signal

backups_declared = Signal()
batch_finished = Signal()
news_for_peers = Signal()
