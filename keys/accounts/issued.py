"""The people who were given an API user's keys."""

from keys.models import ApiUser

MADE_WITH = "key:"  # prefix of `ApiKey.issued_to` if the key was made with another API key


def api_keys_issued(user: ApiUser) -> dict[str, str]:
    """Return the actor that was given each of a user's API keys, by the API key's public part.

    Revoked ones count while the user has a valid one, which may have been made with them. Such further API keys are
    listed only if their maker was deleted.
    """
    keys = list(user.api_keys.values_list("public_id", "issued_to", "revoked_at"))
    makers = {MADE_WITH + public_id for public_id, _, _ in keys}
    has_valid = any(revoked_at is None for _, _, revoked_at in keys)
    return {public_id: issued_to for public_id, issued_to, _ in keys if has_valid and issued_to not in makers}
