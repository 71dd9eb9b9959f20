"""Signals of `keys`. Each is sent in the transaction of its change, which an error of a receiver undoes.

* `restored_share_agreed`: operators have decided that a restored share may sign again. Its arguments are `share` (a
  locked row) and `decision`.
* `generation_changed`: a share of the `Key` with the id `key_id` was superseded, or its successor has become active.
* `callers_changed`: other peers may now be allowed to ask for signatures with `shares`, a QuerySet.
* `owner_changed`: a key has passed from the API user `former` to `owner`. `share` is its present share, and `shares` a
  QuerySet of all generations.
* `user_retired`: `actor` has retired the API user `user`.
* `database_restored`: a restore of the database was found, and its open decisions are marked as revived.
* `identity_renewed`: the vertex has made the `switch`, from the key with the public half `previous_pem`.
"""

from django.dispatch import Signal

restored_share_agreed = Signal()
generation_changed = Signal()
callers_changed = Signal()
database_restored = Signal()
owner_changed = Signal()
user_retired = Signal()
identity_renewed = Signal()
