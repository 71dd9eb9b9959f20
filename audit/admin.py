"""The admin pages of this app's models are in `console`, because they need apps that `audit` may not import.

* `console/pages/deletions.py`: `DeletionAdmin`, where operators confirm the deletion of an old share.
* `console/pages/log.py`: `EventAdmin`, the audit log.
"""
