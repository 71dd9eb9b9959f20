"""The steps by which storage, processes, messages and clocks fail and recover."""

from reshare.models import Move
from reshare.orders import moves
from tests.reshare.simulator.checkpoints import write_private
from tests.reshare.simulator.steps import action, reshare_of

# Storage


@action
def lose(world, *, at, share, what="data_key", key=1, row=0):
    """Move away the file of a share's `data_key`, `pair_state` or `identity_key`. `share` is `old` or `new`."""
    if (file := _file_of(world, at, share, what, key, row)) is not None:
        file.unlink()


@action
def damage(world, *, at, share, what="data_key", key=1, row=0):
    """Flip a bit in the file that `lose` would move away."""
    if (file := _file_of(world, at, share, what, key, row)) is not None:
        content = file.read_bytes()
        file.write_bytes(content[:-1] + bytes([content[-1] ^ 1]))


def _file_of(world, at, which, what, key, row):
    """Return an intact file and keep its content, or return None if there is no such file."""
    truth = world.truth
    world.enter(at)
    if (reshare := reshare_of(world, key, row)) is None:
        return None
    share = truth.shares.get(
        (bytes(reshare.identity.public), bytes({"old": reshare.gid}.get(which, reshare.new_gid) or b""))
    )
    if share is None:
        return None
    files = {"data_key": [share.key_file], "pair_state": share.pair_files, "identity_key": [share.identity_file]}
    file = next((file for file in files[what] if file and file.exists() and file not in truth.originals), None)
    if file is not None:
        truth.originals[file] = file.read_bytes()
        truth.damaged.add(at)
    return file


@action
def lose_disk(world, *, at):
    """Lose a vertex with all its shares."""
    world.truth.lost_disks.add(at)


@action
def bring_back(world, *, at):
    """Put back a vertex's lost disk, and the lost or damaged files that the product has not destroyed."""
    truth = world.truth
    truth.has_repairs = True
    for file in [file for file in truth.originals if file.is_relative_to(world.folder / at)]:
        write_private(file, truth.originals.pop(file))
    if at in truth.lost_disks:
        truth.lost_disks.remove(at)
        world.restart(at)


@action
def back_up_database(world, *, at):
    world.machines.backups[at] = world.sites.copy_database(at)


@action
def restore_database(world, *, at, running=0):
    """Put a vertex's last backup in place. With `running`, its workers go on until they notice, as in a failover."""
    if at in world.machines.backups and at not in world.truth.lost_disks:
        world.sites.load_database(at, world.machines.backups[at])
        if running and at in world.online:
            world.truth.see_restore(at)
            world.machines.tasks[at].clear()
            world.machines.unnoticed.add(at)
        else:
            world.restart(at, is_restored=True)


@action
def fail_keystore(world, *, at):
    world.machines.locked_out.add(at)
    world.truth.damaged.add(at)


@action
def fix_keystore(world, *, at):
    world.machines.locked_out.discard(at)


# Processes


@action
def crash(world, *, at, after):
    """Let a vertex die after so many further steps of transitions. It stays offline until it returns."""
    world.machines.crash_in[at] = after


@action
def go_offline(world, *, at):
    world.machines.offline.add(at)


@action
def come_back(world, *, at):
    world.machines.offline.discard(at)
    if at in world.machines.crashed:
        world.restart(at)


@action
def restart(world, *, at):
    world.restart(at)


@action
def set_places(world, *, at, places):
    """Let moves and bulk deletions confirm so many keys at once. With 0, keys wait for a turn as in a large move."""
    world.machines.places |= dict.fromkeys(at, places)
    for name in (name for name in at if name in world.online):
        with world.process(name):
            for move_id in Move.objects.order_by("created_at").values_list("id", flat=True):
                moves.go_on(move_id)  # as when another key has freed its place


# Messages


@action
def delay(world, *, at, messages):
    """Delay a vertex's `incoming` or `outgoing` messages until `deliver`."""
    {"incoming": world.network.traffic.deaf, "outgoing": world.network.traffic.mute}[messages].add(at)


@action
def deliver(world, *, at, order="sent"):
    world.network.release(at, backwards=order == "reversed")


@action
def repeat(world, *, at):
    world.network.repeat(at)


@action
def reorder(world, *, at):
    """Reverse the order of the messages that reach a vertex together, or stop doing so."""
    world.network.traffic.reversed ^= {at}


@action
def fail_relay(world, *, at):
    """Make each call of these vertices to the relay fail, until `fix_relay`."""
    world.network.traffic.cut.update(at)


@action
def fix_relay(world):
    world.network.traffic.cut.clear()


@action
def lose_rooms(world):
    world.network.lose_rooms()


@action
def drop_reports(world):
    """Drop every unsolicited report of a lost share from now on."""
    world.network.traffic.drops_reports = True


# Time


@action
def wait(world, *, seconds):
    world.wait(seconds)


@action
def step_clock(world, *, at, seconds):
    world.machines.offsets[at] += seconds
    world.truth.evidence.clock_steps[at].append((world.truth.time, seconds))
    if at in world.online:
        world.sweep(at, housekeeping=False)
