"""The calls that three vertices get while the servers of the first one fail, and the checks that nothing was lost."""

import time
from contextlib import ExitStack
from threading import Event, Thread
from typing import Self

import httpx

from cluster.cluster import Cluster
from tests.drill.signing import Signing
from tests.drill.site import Site
from tests.vertices.contract import SEEN
from tests.vertices.outside import Party, keygen, new_party, reshare_of, reshared, room, sign, sign_body, until

IN_A_ROW = 20  # signatures at the site that show its recovery
ASYNC = {"prefer": "respond-async"}


class Traffic:
    """A context manager that signs with and without the site, and generates keys with it, until its block ends."""

    def __init__(self, site: Site, others: Cluster) -> None:
        self._site, self._vertices = site, [site.vertex, *others.vertices]
        self._stack, self._stop = ExitStack(), Event()
        self._operations: list[tuple[Party, str]] = []
        self._events: set[str] = set()
        self.keys: list[list[Party]] = []  # those whose generation all parties have acknowledged
        SEEN.clear()
        self._key = self._new_key("ecdsa")
        first, second, third = self._key
        self._signing = Signing([(("site", first), ("partner", second)), (("other", second), ("other", third))])

    def __enter__(self) -> Self:
        self._stack.enter_context(self._signing)
        generating = Thread(target=self._generate)
        generating.start()
        self._stack.callback(generating.join)
        self._stack.callback(self._stop.set)
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def _new_key(self, scheme: str) -> list[Party]:
        parties = [new_party(vertex.url, vertex.admin_token, scheme) for vertex in self._vertices]
        keygen(parties, 2)
        return parties

    def _generate(self) -> None:
        while not self._stop.wait(0.3):
            try:
                self.keys.append(self._new_key("ed25519"))
            except (AssertionError, httpx.HTTPError):
                continue  # `check` reads the status of all answers

    def wait_until_served(self) -> None:
        """Wait until the site is ready, has generated another key, and has made its latest signatures in a row."""
        since, keys = time.monotonic(), len(self.keys)

        def latest() -> list[str]:
            return [call.error for call in self._signing.calls if call.party == "site" and call.begun >= since]

        until(self._site.unready, [])
        until(lambda: latest()[-IN_A_ROW:], [""] * IN_A_ROW)
        until(lambda: len(self.keys) > keys, True)

    def remember_events(self) -> None:
        """Read the site's event log. `check` demands that these events still exist."""
        self._events = self._read_events()

    def _read_events(self) -> set[str]:
        return set(self._site.ask("SELECT array_agg(event::text) FROM audit_event AS event"))

    def begin_signature(self) -> bool:
        """Begin an asynchronous signature at the site and a partner. Return False if the site refuses it as unready."""
        first, second, _ = self._key
        name = room(second, 2)
        for party in (first, second):
            answer = party.user.call("POST /ecdsa/sign", sign_body(party, name), **ASYNC)
            if party is first and answer.status == 503:
                assert answer.error == (503, "not_ready")
                return False
            assert answer.status in (200, 202), answer.body
            if answer.status == 202:
                self._operations.append((party, f"GET {answer.headers['Location']}"))
        return True

    def check(self) -> None:
        """Check, after the block has ended, that nothing was lost and that all kinds of calls work."""
        assert [call for call in self._signing.failed(0) if call.party == "other"] == []
        for party, route in self._operations:
            until(lambda party=party, route=route: party.user.ok(route)["state"] in ("done", "failed"), True)
        until(lambda: self._site.ask("SELECT count(*) FROM keys_operation WHERE state = 'pending'"), 0)
        for key in (*self.keys, self._new_key("ecdsa")):
            sign(key[:2])
        self._reshare()
        assert self._events
        assert self._events <= self._read_events()
        verified = self._site.manage("audit_verify")
        assert verified.returncode == 0, verified.stderr
        assert [answer for answer in SEEN if answer.status == 500] == []
        assert [child.name for vertex in self._vertices for child in vertex.dead] == []

    def _reshare(self) -> None:
        new = reshared(self._key, 2)
        for party in self._key[:2]:
            # A vertex refuses this until it has the receipts of all new parties.
            route = f"POST /reshares/{reshare_of(party)['reshare_id']}/confirm-deletion"
            until(lambda party=party, route=route: party.admin.call(route, {}).status, 200)
        until(lambda: [party.key["state"] for party in new], ["active"] * 3)
        sign(new[:2])
