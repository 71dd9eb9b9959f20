"""Copies of `Sites`, so that tests with the same beginning don't each generate and deal a key."""

import copy
import shutil
import tempfile
import time
from functools import wraps
from uuid import uuid4

from django.conf import settings

from reshare.engine.unsigned_receipts import _stored_receipts_of
from reshare.possession.status import FRESH
from vertex import liveness

_FIELDS = ("holders", "threshold", "scheme", "down", "key_ids", "owners", "letters", "tasks")
_RELAY_FIELDS = ("rooms", "left", "_order")
# A checkpoint's proofs age by the real clock, and must stay fresh until a test ages them itself.
_MAX_AGE = FRESH.total_seconds() / 6


def _copy_fields(source, names):
    return copy.deepcopy({name: getattr(source, name) for name in names})


class Checkpoint:
    """A copy of all vertices and the relay. Load it only into the same databases, whose sequences it doesn't set."""

    def __init__(self, sites):
        self._current, self._created_at = settings.VERTEX_NAME, time.monotonic()
        folder = tempfile.mkdtemp(dir=sites.folder.parent)
        self._databases = {name: sites.copy_database(name) for name in sites.databases}
        self._keystores = {name: shutil.copytree(path, f"{folder}/{name}") for name, path in sites.keystores.items()}
        self._cards = dict(sites.cards)
        self._fields = _copy_fields(sites, _FIELDS)
        self._relay = _copy_fields(sites.vertex.relay, _RELAY_FIELDS)

    @property
    def is_recent(self):
        return time.monotonic() - self._created_at < _MAX_AGE

    def load(self, sites):
        """Replace all vertices, and forget what an earlier test has left in Redis or in memory about the same ids."""
        redis = liveness.connection()
        for name in sites.databases:
            sites.keystores[name] = str(shutil.copytree(self._keystores[name], sites.folder / uuid4().hex))
            sites.tasks[name] = []
            sites.load_database(name, self._databases[name])
            if keys := redis.keys(f"{name}:*"):
                redis.delete(*keys)
            liveness.set_reconciled(True)
        _stored_receipts_of.cache_clear()
        vars(sites).update(copy.deepcopy(self._fields), cards=dict(self._cards))
        vars(sites.vertex.relay).update(copy.deepcopy(self._relay))
        sites.become(self._current)


def shared_beginning(begin):
    """Decorate a test's first step, so that later calls with the same arguments load its outcome from a checkpoint.

    The step takes `sites` and hashable arguments. Nothing before it may change the vertices, settings or product code.
    """
    outcomes = {}

    @wraps(begin)
    def load(sites, *arguments, **options):
        assert not sites.owners, f"{begin.__name__} must be the test's first step"
        key = (sites.databases["a"], sites.scheme, arguments, *options.items())
        if key not in outcomes or not outcomes[key][1].is_recent:
            outcomes[key] = begin(sites, *arguments, **options), Checkpoint(sites)
        result, checkpoint = outcomes[key]
        checkpoint.load(sites)  # also the first time, so that a test starts alike whether or not it runs alone
        return copy.deepcopy(result)

    return load


@shared_beginning
def pending_reshare(sites, old, new):
    """Generate a key with a threshold of 2, and deal it to the new holders. Return the id of each vertex's reshare."""
    sites.generate(old)
    return sites.deal(new)
