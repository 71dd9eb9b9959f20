"""Users and their API keys."""

from vertex_client import Vertex, VertexError

from tests.upgrade.checks import same


def fill(world):
    kept = world.kept
    with world.check("users are created, one with a second and a revoked API key"):
        kept.users = world.new_users()
        user_id = kept.users["a"].user_id
        kept.second_api_key = world["a"].generate_api_key(user_id, expires_in=86_400).api_key
        kept.revoked_api_key = world["a"].generate_api_key(user_id).api_key
        world["a"].revoke_api_key(kept.revoked_api_key, user_id=user_id)


def use(world):
    kept = world.kept
    with world.check("users are listed, and both API keys of a user show the same keys"):
        for name, user in kept.users.items():
            assert user.user_id in [each.user_id for each in world[name].each(Vertex.users())], f"not at {name}"
        first, second = (
            [share.key_id for share in client.each(Vertex.keys())]
            for client in (world["a"], world.client("a", kept.second_api_key))
        )
        assert first, "the user has no keys"
        same(second, first)
    with world.check("the revoked API key stays revoked"):
        try:
            world.client("a", kept.revoked_api_key).keys()
        except VertexError as error:
            same(error.err_type, "access_denied")
        else:
            raise AssertionError("the vertex has accepted it")
