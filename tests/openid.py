"""An OpenID provider that runs in a thread of the test.

oidc-provider-mock needs parts that Authlib 1.10 has removed from its server, so they are added here. A vertex uses
only Authlib's client, which stays as it is.
"""

from contextlib import contextmanager
from unittest.mock import patch

from authlib.oauth2 import OAuth2Request
from authlib.oidc.core import OpenIDCode
from oidc_provider_mock import User, run_server_in_thread

REQUEST = {
    "data": property(lambda request: request.payload.data),
    "redirect_uri": property(lambda request: request.payload.redirect_uri),
}
# Only the provider's last release for Python 3.11 lacks these methods.
ID_TOKEN = {
    "get_client_claims": lambda grant, client: {"iss": grant.get_jwt_config(grant)["iss"]},
    "resolve_client_private_key": lambda grant, client: grant.get_jwt_config(grant)["key"],
}


@contextmanager
def openid_provider(people):
    """Run a provider, and yield its server. `people` has the claims of each subject."""
    users = [User(sub=subject, claims=claims) for subject, claims in people.items()]
    with (
        patch.multiple(OAuth2Request, create=True, **REQUEST),
        patch.multiple(OpenIDCode, **ID_TOKEN),
        run_server_in_thread(user_claims=users) as server,
    ):
        yield server
