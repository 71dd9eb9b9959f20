"""Routes that renew the vertex's identity."""

from typing import Any

from vertex_client.answers import Renewal, RenewalSwitch
from vertex_client.calls import Call, Route, without_none
from vertex_client.decoding import read


def _switch(data: Any) -> RenewalSwitch:
    if isinstance(data, dict) and "state" not in data:
        return read(RenewalSwitch)(data)
    return RenewalSwitch(read(Renewal)(data))


class RenewalRoutes:
    """Routes that give the vertex a new card, and a new party in every key (admin)."""

    @Route
    def renewal(self) -> Call[Renewal]:
        """Return the progress of the last renewal."""
        return Call("GET", "/renewal", read(Renewal), as_admin=True, idempotent=True)

    @Route
    def prepare_renewal(self) -> Call[Renewal]:
        """Have a new card made, unless one is prepared. Changing a secret ends a prepared card."""
        return Call("POST", "/renewal", read(Renewal), {}, as_admin=True, idempotent=True)

    @Route
    def switch_card(self, *, was_stolen: bool, reason: str | None = None) -> Call[RenewalSwitch]:
        """Switch to the prepared card (two operators). Each peer is then unreachable until it accepts that card.

        With this call you state that all other secrets are changed, and that rule servers have the new public key.
        With `was_stolen`, the ledger lists this vertex's present shares as stolen."""
        body = without_none(was_stolen=was_stolen, reason=reason)
        return Call("POST", "/renewal/switch", _switch, body, as_admin=True)

    @Route
    def continue_renewal(self) -> Call[Renewal]:
        """Request moves again for the keys whose last one was rejected, has failed or has expired."""
        return Call("POST", "/renewal/continue", read(Renewal), {}, as_admin=True, idempotent=True)
