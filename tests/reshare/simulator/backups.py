"""The steps by which users back up and delete shares, and restore them at a new vertex."""

from contextlib import suppress
from uuid import uuid4

from django.test import override_settings

from keys.models import ApiUser, KeyShare
from reshare.services.delete_share import delete_request
from tests.backups import export, restore
from tests.decided import with_approval
from tests.life import Party
from tests.reshare.simulator.steps import action
from vertex.errors import ApiError


def _signing_shares(world, keys):
    """Return the current vertex's active or retiring shares of these keys, each with its party."""
    rows = KeyShare.objects.filter(public_key__in=keys, state__in=KeyShare.SIGNING).select_related("identity", "user")
    return [
        (world.truth.shares[party, bytes(row.gid)], Party(row.user.name, row.user, row.id, party))
        for row in rows.order_by("identity__public")
        if (party := bytes(row.identity.public))
    ]


@action
def back_up_shares(world, *, at):
    """Export each active share of a vertex."""
    if at not in world.working:
        return
    with world.process(at), override_settings(VERTEX_TWO_PERSON=False):
        for share, party in _signing_shares(world, world.truth.keys):
            with suppress(ApiError):
                if world.truth.is_intact(share) and share.identity_file not in world.truth.originals:
                    backup = export(world.sites.vertex, party)["key_share"]
                    world.machines.exports[share.party, share.gid] = backup, party.share.scheme


@action
def restore_shares(world, *, at):
    """Replace a vertex by a new one, and import its backups. Those of erased shares were destroyed with them."""
    truth = world.truth
    shares = [truth.shares[place] for place in world.machines.exports]
    shares = [share for share in shares if share.vertex == at and not (share.is_destroyed or share.was_absent)]
    if not shares:
        return
    world.replace_vertex(at)
    with world.process(at):
        user = ApiUser.objects.create(name=at)
        for share in shares:
            backup, scheme = world.machines.exports[share.party, share.gid]
            restore(world.sites.vertex, Party(at, user, uuid4(), b""), backup, scheme=scheme)
            truth.find_share(share.journal_file)
    world.reached["restore_shares"] += 1


@action
def delete_share(world, *, at, key=1):
    """Delete a vertex's share as its user. The vertex refuses that while a reshare is open."""
    if at not in world.working:
        return
    with world.process(at), override_settings(VERTEX_TWO_PERSON=False), suppress(ApiError):
        for share, party in _signing_shares(world, world.truth.keys[key - 1 : key])[:1]:
            about = {"user": party.user, "operation": world.sites.vertex.operation(party), "key_id": party.key_id}
            with_approval(lambda about=about, party=party: delete_request(**about, scheme=party.share.scheme))
            share.is_released = True
            world.reached["delete_share"] += 1
