"""Automatic backups in the simulator: their faults, and oracles that read the directories with the backup key.

1. Once a generation of a key has had its threshold of readable files, some generation always has.
2. Every file in a directory is in its vertex's ledger, and in the end in those of the present holders.
3. Once the faults have ended, each active share at a vertex with backups has a readable file.

The files of an unmounted directory still count. No checkpoint has the directories, so a history must not share the step
`enable_backups` with another.
"""

import errno
import os
import shutil
from collections import Counter, defaultdict
from pathlib import Path

from django.conf import settings

from audit.models import Holding
from keys.models import KeyShare, Stop
from keys.shares.backup_requests import GATHER
from reshare.backups import passes
from reshare.backups.directory import MARKER
from reshare.backups.keeper import Keeper
from tests.life import Killed
from tests.reshare.ledger.automatic import Backups, shares_in
from tests.reshare.ledger.sites import NAMES, NO_DIRECTORY
from tests.reshare.simulator import operators, recovery
from tests.reshare.simulator.steps import action
from vertex import liveness


class Directories:
    """The backup directories of a world, which finds them as `world.directories`. `seen` counts over all histories."""

    def __init__(self, world, monkeypatch):
        self.world, self.backups, self.seen = world, Backups(world.sites), Counter()
        self._is_keeping, world.directories = False, self
        self.reset()
        keep, unlink = Keeper.keep, Path.unlink

        def watched_keep(keeper, *arguments, **options):
            self._is_keeping = True
            try:
                keep(keeper, *arguments, **options)
            finally:
                self._is_keeping = False

        def watched_unlink(path, missing_ok=False):
            if not (path.suffix == ".backup" and path.exists()):
                return unlink(path, missing_ok)
            self.check_recoverable()
            unlink(path)
            self.seen["deletions"] += 1
            return self.check_recoverable()

        monkeypatch.setattr(Keeper, "keep", watched_keep)
        monkeypatch.setattr(Path, "unlink", watched_unlink)
        monkeypatch.setattr("os.fsync", self._sync)

    def reset(self):
        """Begin a history without backups."""
        for folder in self.world.sites.folder.glob("?-backups*"):
            shutil.rmtree(folder)
        self.world.sites.own_settings = dict.fromkeys(NAMES, NO_DIRECTORY)
        self.enabled, self.full, self.unmounted, self.crash_in, self.recoverable = set(), set(), set(), {}, set()

    def _sync(self, descriptor):
        """Fail for a full directory, or crash. Each write to the journal or the directory passes here."""
        if not self._is_keeping:
            return
        name = settings.VERTEX_NAME
        if name in self.crash_in:
            self.crash_in[name] -= 1
            if self.crash_in[name] <= 0:
                del self.crash_in[name]
                self.seen["crashes in a pass"] += 1
                raise Killed
        unfinished = self.backups.folder(name).glob(".*.part") if name in self.full else ()
        if any(os.path.samestat(os.fstat(descriptor), path.stat()) for path in unfinished):
            self.seen["failed writes"] += 1
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def _folder(self, name):
        return Path(f"{self.backups.folder(name)}{'-unmounted' if name in self.unmounted else ''}")

    def _shares(self, name):
        return [share for _, share in shares_in(self._folder(name), self.backups.key).values()]

    def check_recoverable(self):
        parties = defaultdict(set)
        for share in (share for name in self.enabled for share in self._shares(name)):
            parties[share.public_key, share.gid, share.t].add(share.identity)
        now = {public_key for (public_key, _, threshold), found in parties.items() if len(found) >= threshold}
        if self.recoverable - now:
            self.world.truth.violate("the files no longer recover a key", sorted(map(len, parties.values())))
        self.recoverable |= now

    def check_listed(self, name, holders):
        """Check that a vertex's ledger has the files of these holders, also the unfinished ones of its own."""
        self.world.enter(name)
        rows = Holding.objects.filter(kind="automatic", ended_at=None).values_list("party", "gid")
        listed = {(bytes(party), bytes(gid)) for party, gid in rows}
        missing = [x for x in holders for share in self._shares(x) if (share.identity, share.gid) not in listed]
        names = [path.name for path in self._folder(name).iterdir()] if name in self.enabled else []
        unfinished = [file for file in names if file != MARKER and not any(gid[:8].hex() in file for _, gid in listed)]
        if missing or unfinished:
            self.world.truth.violate("a file is missing from a ledger", f"{name} lacks {missing or unfinished}")

    def check(self):
        """Run the first two oracles. A restored database counts once its vertex has compared it with the keystore."""
        self.check_recoverable()
        for name in sorted(self.enabled):
            self.world.enter(name)
            if liveness.reconciled():
                self.check_listed(name, name)

    def check_end(self):
        newest = {}
        for name in NAMES:
            self.world.enter(name)
            active = {bytes(gid) for gid in KeyShare.objects.filter(state="active").values_list("gid", flat=True)}
            if name in self.enabled and not active <= {share.gid for share in self._shares(name)}:
                self.world.truth.violate("an active share has no file", name)
            newest[name] = active
        for name in (name for name in NAMES if newest[name]):
            self.check_listed(name, self.enabled)
        self.seen["histories with a threshold of files"] += bool(self.recoverable)
        self.seen["old files left"] += sum(
            x.gid not in newest[name] for name in self.enabled for x in self._shares(name)
        )


@action
def enable_backups(world, *, at):
    for name in (name for name in at if name in world.working and name not in world.directories.enabled):
        world.directories.backups.configure(name)
        world.directories.enabled.add(name)
        with world.process(name):
            operators.approve_subject(world, passes.APPROVAL, passes.SUBJECT)
    let_backups_run(world)


@action
def fill_directory(world, *, at):
    world.directories.full.update(at)


@action
def unmount_directory(world, *, at):
    directories = world.directories
    if at in directories.enabled - directories.unmounted and (directories.backups.folder(at) / MARKER).exists():
        directories.backups.unmount(at)
        directories.unmounted.add(at)
        directories.seen["missing directories"] += 1


@action
def fix_directory(world, *, at):
    directories = world.directories
    directories.full.discard(at)
    if at in directories.unmounted:
        directories.backups.mount(at)
        directories.unmounted.remove(at)


@action
def crash_in_backups(world, *, at, after):
    """Let a vertex die at one of its next writes to the journal or the directory while it keeps its backups."""
    world.directories.crash_in[at] = after


@action
def let_backups_run(world, *, seconds=0):
    """Let the waiting tasks run, after a sweep if `seconds` pass first. Redis's periods ignore the simulated clock."""
    if seconds:
        redis = liveness.connection()
        for key in [*redis.keys("?:backups:sweep:*"), *redis.keys("?:backups:task")]:
            redis.delete(key)
        world.wait(seconds)
    for _ in range(3):
        world.truth.time += GATHER + 1
        world.settle()


@action
def end_backup_faults(world):
    """Repair everything, and run the oracles about the end. A restored vertex may need a new start and approval."""
    directories = world.directories
    directories.crash_in.clear()
    for name in NAMES:
        fix_directory(world, at=name)
    recovery.end_faults(world)
    for name in NAMES:
        with world.process(name):
            if Stop.objects.exists():
                operators.start(world, at=name)
        with world.process(name):
            if name in directories.enabled and passes.valid_approval() is None:
                operators.approve_subject(world, passes.APPROVAL, passes.SUBJECT)
    for seconds in (400, 4_000, 90_000):
        let_backups_run(world, seconds=seconds)
    directories.check_end()
