"""The output of `keys KEY`: a key's addresses, and the texts that Bitcoin wallets import."""

from typing import Any

from vertex_client.answers import KeyShare
from vertex_client.arguments import printable
from vertex_client.cli.session import Session
from vertex_client.cli.show import as_json
from vertex_client.cli.through import chosen_key
from vertex_client.errors import DISAGREEMENT, VertexError
from vertex_client.quorum import Quorum


def print_addresses(session: Session, quorum: Quorum, typed: str, through: str | None) -> None:
    """Print a key's addresses, each whole on a line. If several vertices are asked, all must name the same."""
    with chosen_key(session, quorum, typed, through) as chosen:
        if chosen is not None:
            share = chosen.vertex.key(chosen.key_id)
        else:
            key = quorum.find(typed)
            session.warn_of_missing_parties(key)
            share = _agreed({each.vertex: quorum.vertices[each.vertex].key(each.key_id) for each in key.shares})
    about = {"name": share.name, "scheme": share.scheme, "public_key": share.public_key, "state": share.state}
    if session.json:
        session.line(as_json(about | _facts(share)))
        return
    lines = about | share.addresses | {"xpub": share.xpub, "zpub": share.zpub}
    for name, value in (lines | dict(zip(("receive", "change"), share.descriptors or (), strict=False))).items():
        if value:
            session.line(printable(f"{name:<11}{value}"))
    if not share.addresses:
        session.line("no addresses: not all parties have stored this key")


def _facts(share: KeyShare) -> dict[str, Any]:
    return {name: getattr(share, name) for name in ("addresses", "xpub", "zpub", "descriptors")}


def _agreed(shares: dict[str, KeyShare]) -> KeyShare:
    """Return one of the shares that have addresses. Raises VertexError if these differ."""
    (first, share), *others = [each for each in shares.items() if each[1].addresses] or list(shares.items())
    for name, other in others:
        if _facts(other) != _facts(share):
            text = (
                f"{first} and {name} report different addresses: "
                "first check that they have the same VERTEX_BITCOIN_NETWORK"
            )
            raise VertexError(DISAGREEMENT, text)
    return share
