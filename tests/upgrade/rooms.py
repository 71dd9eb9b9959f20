"""Keys and reshares in rooms, over REST, so that the same code serves vertices of any release."""

from tests.upgrade.checks import until
from tests.upgrade.operations import Operation
from tests.vertices.outside import keygen, new_party, reshare_body, sign


def new_key(installation, names, scheme="ed25519"):
    """Generate a key with threshold 2, and return its parties. Each has its own user."""
    parties = [new_party(vertex.url, vertex.admin_token, scheme) for vertex in map(installation.vertex, names)]
    keygen(parties, 2)
    return parties


def begin(party, route, body):
    return Operation(party.user.url, party.user.token, f"POST /{party.scheme}/{route}", body)


def begin_reshare(party, quorum, room_uuid):
    return begin(party, "reshare/existing-party", reshare_body(party, quorum, 2, room_uuid))


def reshare_with(party, new):
    """Return the reshare that has given this new share to a party. Its old share may have had failed ones."""
    [line] = [each for each in party.user.ok("GET /reshares")["results"] if each["key_id"] == new.key_id]
    return party.user.ok(f"GET /reshares/{line['reshare_id']}")


def confirm(party, new):
    """Confirm the deletion of a party's old share with the admin token, once all new shares are stored."""
    route = f"POST /reshares/{reshare_with(party, new)['reshare_id']}/confirm-deletion"
    until(lambda: party.admin.call(route, {}).status, 200)


def assert_replaced(old, new):
    """Wait until the old shares are erased and the new ones are active, and sign with the first two."""
    until(lambda: [party.key["state"] for party in (*old, *new)], ["erased"] * len(old) + ["active"] * len(new))
    sign(new[:2])
