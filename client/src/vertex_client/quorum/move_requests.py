"""Requests for a move that fit into the body that a vertex accepts."""

import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from http import HTTPStatus
from typing import Any

from vertex_input.repeated_rules import RepeatedRules

from vertex_client.answers import Move
from vertex_client.errors import VertexError
from vertex_client.routes.reshares import WantedKey
from vertex_client.vertex import AsyncVertex

IN_ONE_REQUEST = 1_000  # maximum number of keys in one request to a vertex
MAX_BODY = 2_097_152  # the default of a vertex's VERTEX_MAX_BODY, in bytes
MAX_RULES = 100  # maximum number of rules of one policy in a request


class MoveRequests:
    """The requests that ask one vertex to move some keys. Its operators decide once about each request.

    `party_lists` returns the other vertices' lists of their parties of some keys. `moves` collects the answers.
    `too_large` has the reason for each key whose request is too large even alone, by key id.
    """

    def __init__(
        self, vertex: AsyncVertex, party_lists: Callable[[Sequence[WantedKey]], Awaitable[Sequence[str]]]
    ) -> None:
        self.moves: list[Move] = []
        self.too_large: dict[str, str] = {}
        self._vertex, self._party_lists = vertex, party_lists

    async def send(self, keys: Sequence[WantedKey]) -> None:
        """Ask for the move of these keys, in few requests."""
        for start in range(0, len(keys), IN_ONE_REQUEST):
            await self._send([_with_short_policies(key) for key in keys[start : start + IN_ONE_REQUEST]])

    async def _send(self, keys: Sequence[WantedKey]) -> None:
        lists = await self._party_lists(keys)
        sent = _without_repetitions(keys)
        size = len(json.dumps({"keys": sent, "party_lists": lists}))
        if size > MAX_BODY and len(keys) > 1:
            await self._split(keys, size // MAX_BODY + 1)
            return
        try:
            self.moves.append(await self._vertex.ask_move(sent, lists))
        except VertexError as error:
            if error.status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE and len(keys) > 1:
                await self._split(keys, 2)
            elif error.status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
                self.too_large[keys[0]["key_id"]] = f"the key's policies are too large for a request: {error}"
            else:
                raise

    async def _split(self, keys: Sequence[WantedKey], parts: int) -> None:
        length = -(-len(keys) // parts)
        for start in range(0, len(keys), length):
            await self._send(keys[start : start + length])


def _with_policies(key: WantedKey, policies: Sequence[dict[str, Any]]) -> WantedKey:
    return {**key, "policies": policies} if "policies" in key else key


def _with_short_policies(key: WantedKey) -> WantedKey:
    """Return a key whose long policies are divided. That changes nothing, because a call must pass all rules."""

    def parts(policy: Mapping[str, Any]) -> list[dict[str, Any]]:
        rules = policy["rules"]
        return [{**policy, "rules": rules[start : start + MAX_RULES]} for start in range(0, len(rules), MAX_RULES)]

    return _with_policies(key, [part for policy in key.get("policies", ()) for part in parts(policy)])


def _without_repetitions(keys: Sequence[WantedKey]) -> list[WantedKey]:
    rules = RepeatedRules(policy for key in keys for policy in key.get("policies", ()))
    return [_with_policies(key, [rules.once(policy) for policy in key.get("policies", ())]) for key in keys]
