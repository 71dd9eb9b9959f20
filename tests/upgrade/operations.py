"""Asynchronous requests, which outlast the restarts of their vertex."""

from tests.upgrade.checks import same, until
from tests.vertices.outside import Caller


class Operation:
    """A request that was sent with `Prefer: respond-async`."""

    def __init__(self, url, api_key, route, body):
        self._user = Caller(url, api_key)
        response = self._user.call(route, body, prefer="respond-async")
        assert response.status == 202, response.body
        self.accepted = response.body
        self._route = f"GET /operations/{self.accepted['operation_id']}"

    def read(self):
        return self._user.ok(self._route)

    def wait(self):
        """Wait until the operation has ended, and return it."""
        until(lambda: self.read()["state"] == "pending", False)
        return self.read()

    def result(self):
        """Wait until the operation has succeeded, and return its result."""
        ended = self.wait()
        same((ended["state"], ended["error"]), ("done", None))
        return ended["result"]
