"""The inboxes of this vertex: the secret addresses at which relays leave notifications and letters for it.

Each client of a relay can use an address that it knows, and a relay's operator can be a client of another relay.
So a vertex with several relays has another inbox at each.

Binding addresses to API keys instead would allow squatting and complicate key rotation.
"""

from functools import lru_cache

from django.conf import settings
from django.db.models import F

from keys.models import Inbox, ProtocolSession
from keys.models.node import new_address
from keys.sessions import relays
from mpc.hashing import TH


def address_at(url: str, secret: str) -> str:
    """Derive an address (hex) for one relay from a secret (hex). It reveals no address at another relay."""
    name = relays.name_of(url).lower().removesuffix(":443")
    return TH("address at relay", bytes.fromhex(secret), name.encode()).hex()


def inboxes_at(url: str) -> list[str]:
    """Return this vertex's inboxes at a relay. New rooms and all letterboxes use the first.

    Sessions may have joined their rooms with the others before `separate_inboxes`. The last is the same at every relay.
    """
    if _stored().secret is None and len(relays.urls()) > 1:
        forget_inboxes()  # `listen` may have stored the secret meanwhile
    inbox = _stored()
    return [*(address_at(url, secret) for secret in (inbox.secret, inbox.former_secret) if secret), inbox.address]


def forget_inboxes() -> None:
    """Make this process read the inboxes again. Until it does, it uses earlier ones, which `listen` still reads."""
    _stored.cache_clear()


def are_inboxes_exposed() -> bool:
    """Return whether a copy of the database may have the present inboxes, so that `listen` must replace them."""
    return Inbox.objects.filter(is_exposed=True).exists()


def separate_inboxes() -> None:
    """Give a vertex with several relays another inbox at each. That lasts, because a removed relay knows the old one.

    Also replace exposed inboxes. Only `listen` calls this, so that no process uses new inboxes before it reads them.
    """
    Inbox.objects.filter(is_exposed=True).update(former_secret=F("secret"), secret=new_address(), is_exposed=False)
    forget_inboxes()
    if _stored().secret is None and len(relays.urls()) > 1:
        Inbox.objects.filter(secret=None).update(secret=new_address())


@lru_cache(maxsize=1)
def _stored() -> Inbox:
    return Inbox.objects.get_or_create(defaults={"address": _first_address()})[0]


def _first_address() -> str:
    """Return the address for a vertex that has not stored one.

    Sessions that were stored without an inbox have used a computed address. If some are open, the vertex keeps that
    address, because the relay gives a party's place in a room only to the inbox that took it.
    """
    if ProtocolSession.objects.filter(finished_at=None).exists():
        return TH("inbox", settings.VERTEX_NAME.encode(), settings.SECRET_KEY.encode()).hex()
    return new_address()
