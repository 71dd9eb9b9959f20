"""Routes about users, API keys, the event log, and the vertex itself."""

from typing import Any

from vertex_client.answers import ApiKey, EventPage, Head, Health, KeysByUser, NewApiKey, Page, User, UserKeys, Version
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing


def _text(text: Any) -> str:
    return str(text)


def _json(data: Any) -> dict[str, Any]:
    return dict(data)


class AdminRoutes:
    """Routes for admins, for a user's own API keys, and for health checks."""

    @Route
    def create_user(self, name: str | None = None) -> Call[NewApiKey]:
        """Create a user with a first API key, which is shown only once."""
        return Call(
            "GET", "/admin/create-user", read(NewApiKey), query=without_none(name=name), as_admin=True, creates=True
        )

    @Route
    def generate_api_key(self, user_id: str, *, expires_in: int | None = None) -> Call[NewApiKey]:
        """Create an additional API key for a user. It is shown only once, and expires after `expires_in` seconds."""
        query = without_none(user_id=user_id, expires_in=expires_in)
        return Call("GET", "/admin/generate-api-key", read(NewApiKey), query=query, as_admin=True, creates=True)

    @Route
    def users(self, *, limit: int | None = None, after: str | None = None) -> Call[Page[User]]:
        """List all users, in order of creation."""
        query = without_none(limit=limit, after=after)
        return Call("GET", "/admin/list-users", read(Page[User]), query=query, as_admin=True, idempotent=True)

    @Route
    def api_keys(self, user_id: str, *, limit: int | None = None, after: str | None = None) -> Call[Page[ApiKey]]:
        """List a user's API keys by their public parts, including revoked and expired ones."""
        query = without_none(user_id=user_id, limit=limit, after=after)
        return Call("GET", "/admin/list-api-keys", read(Page[ApiKey]), query=query, as_admin=True, idempotent=True)

    @Route
    def revoke_api_key(self, api_key: str, *, user_id: str | None = None) -> Call[None]:
        """Revoke an API key. `api_key` is the whole key, or only its public part before the `_`."""
        body = without_none(api_key=api_key, user_id=user_id)
        return Call("DELETE", "/admin/revoke-api-key", read_nothing, body, as_admin=True)

    @Route
    def own_api_keys(self, *, limit: int | None = None, after: str | None = None) -> Call[Page[ApiKey]]:
        """List the calling user's own API keys."""
        return Call(
            "GET", "/api-keys", read(Page[ApiKey]), query=without_none(limit=limit, after=after), idempotent=True
        )

    @Route
    def new_own_api_key(self, *, expires_in: int | None = None) -> Call[NewApiKey]:
        """Create an additional API key for the caller. It is shown once, and expires after `expires_in` seconds."""
        return Call("POST", "/api-keys", read(NewApiKey), without_none(expires_in=expires_in), creates=True)

    @Route
    def revoke_own_api_key(self, api_key: str) -> Call[None]:
        """Revoke one of the calling user's API keys, named by its public part."""
        return Call("DELETE", path("api-keys", api_key), read_nothing)

    @Route
    def delete_user(self, user_id: str) -> Call[None]:
        """Delete a user that has no key shares, or retire one whose shares are all erased."""
        return Call("DELETE", "/admin/delete-user", read_nothing, {"user_id": user_id}, as_admin=True)

    @Route
    def system_keys(self) -> Call[KeysByUser]:
        """List all shares at this vertex, by user."""
        return Call("GET", "/admin/list-all-system-keys", read(KeysByUser), as_admin=True, idempotent=True)

    @Route
    def user_keys(self, user_id: str) -> Call[UserKeys]:
        """List all shares of a user."""
        query = {"user_id": user_id}
        return Call("GET", "/admin/list-all-user-keys", read(UserKeys), query=query, as_admin=True, idempotent=True)

    @Route
    def events(
        self,
        *,
        after: int | None = None,
        limit: int | None = None,
        action: str | None = None,
        subject: str | None = None,
        rid: str | None = None,
    ) -> Call[EventPage]:
        """List the events of the event log in order of `seq`. `rid` selects those of one reshare."""
        query = without_none(after=after, limit=limit, action=action, subject=subject, rid=rid)
        return Call("GET", "/audit/events", read(EventPage), query=query, as_admin=True, idempotent=True)

    @Route
    def audit_head(self) -> Call[Head]:
        """Return the signed number and hash of the newest event."""
        return Call("GET", "/audit/head", read(Head), as_admin=True, idempotent=True)

    @Route
    def identity_pubkey(self) -> Call[str]:
        """Return the public key (PEM) for the vertex's ES256 signatures, such as that of `audit_head`."""
        return Call("GET", "/identity-pubkey", _text, plain_text=True, idempotent=True)

    @Route
    def live(self) -> Call[Health]:
        """Check that the vertex's process answers."""
        return Call("GET", "/health/live", read(Health), idempotent=True)

    @Route
    def started(self) -> Call[Health]:
        """Check that the vertex's process has reached its database and Redis once. Raises VertexError `not_ready`."""
        return Call("GET", "/health/started", read(Health), idempotent=True)

    @Route
    def ready(self) -> Call[Health]:
        """Check that the vertex can run protocols. Raises VertexError `not_ready`, which names what is missing."""
        return Call("GET", "/health/ready", read(Health), idempotent=True)

    @Route
    def version(self) -> Call[Version]:
        """Return the version of the vertex's software."""
        return Call("GET", "/version", read(Version), idempotent=True)

    @Route
    def metrics(self) -> Call[str]:
        """Return the metrics, in the text format of Prometheus."""
        return Call("GET", "/metrics", _text, as_admin=True, plain_text=True, idempotent=True)

    @Route
    def schema(self) -> Call[dict[str, Any]]:
        """Return the vertex's OpenAPI document."""
        return Call("GET", "/schema", _json, idempotent=True)
