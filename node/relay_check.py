"""The checks of this vertex's relays, for the readiness probe, the metrics and `doctor`."""

from collections.abc import Iterator
from concurrent.futures import as_completed
from contextlib import suppress
from functools import cache
from pathlib import Path
from uuid import uuid4

from keys.sessions import relays
from keys.sessions.inboxes import address_at
from keystore.master_keys import has_master_key
from peers.letters.sending import channel_to
from peers.models import Peer
from relay.client import TOO_OLD, Message, RelayRefused, RelayUnavailable
from vertex.background_check import BackgroundCheck, Run
from vertex.version import RELAY_API_VERSION, VERSION

PATIENCE = 3.0  # seconds after which a relay that has not answered a probe counts as down
LONG_BODY = 4 << 20  # length of the test message in bytes, as long as real messages can be
SLOW_START = Path("/proc/sys/net/ipv4/tcp_slow_start_after_idle")
DISTANT = 0.01  # seconds of a round trip from which slow start is worth mentioning


class NoRelayWorks(Exception):
    """The error if all relays fail their probes. `too_old` is True if all need an upgrade."""

    def __init__(self, errors: dict[str, BaseException | None]) -> None:
        super().__init__("; ".join(f"{relays.name_of(url)}: {error}" for url, error in errors.items()))
        self.too_old = all(isinstance(error, RelayRefused) and error.err_type == TOO_OLD for error in errors.values())


def check_any_works() -> None:
    """Return as soon as one relay has passed its probe. Raise NoRelayWorks if none does."""
    runs = _start_probes()
    with suppress(TimeoutError):
        for ended in as_completed([run.future for run in runs.values()], max(r.seconds_left for r in runs.values())):
            if ended.exception() is None:
                return
    errors = {url: run.error() for url, run in runs.items()}
    if all(errors.values()):
        raise NoRelayWorks(errors)


def probe_all() -> dict[str, BaseException | None]:
    """Return each relay's error by its URL, or None if it works. The default relay is first."""
    return {url: run.error() for url, run in _start_probes().items()}


def _start_probes() -> dict[str, Run]:
    return {url: _probe_of(url).start() for url in relays.urls()}


@cache
def _probe_of(url: str) -> BackgroundCheck:
    return BackgroundCheck(lambda: relays.relay(url).probe(api_version=RELAY_API_VERSION), PATIENCE)


def relay_faults() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each relay that has one. If there are several relays, it names its relay."""
    errors = probe_all()
    for number, (url, error) in enumerate(errors.items()):
        if failed := error or _send_long_message(url):
            what, mend = _explain(failed, is_default=number == 0)
            yield f"{relays.name_of(url)}: {what}" if len(errors) > 1 else what, mend


def relay_advice() -> str:
    """Return what `doctor` adds if no relay has a fault."""
    return " ".join(filter(None, (_checked_relays(), _slow_start_cost())))


def _slow_start_cost() -> str:
    """Return what this container's lack of the recommended sysctl costs, if the default relay is distant."""
    client = relays.relay(relays.resolve(None))
    with suppress(OSError, RelayRefused, RelayUnavailable):
        if not SLOW_START.exists() or SLOW_START.read_text().strip() != "0":
            client.ping()
            if client.round_trip >= DISTANT:
                return (
                    f"The relay is {1000 * client.round_trip:.0f} ms away and back, so TCP slow start adds up to "
                    f"{2000 * client.round_trip:.0f} ms to an ECDSA signature. To avoid that, set the sysctl "
                    f"net.ipv4.{SLOW_START.name}=0 for the workers: docs/run/availability.md"
                )
    return ""


def _checked_relays() -> str:
    """Return the names of the relays if there are several, so that operators can see that a new one is in use."""
    names = [relays.name_of(url) for url in relays.urls()]
    return f"Checked {names[0]} (the default), {', '.join(names[1:])}." if len(names) > 1 else ""


def _send_long_message(url: str) -> Exception | None:
    """Send a message to a room that doesn't exist. Return the error, unless it is the one about the room."""
    party = "0" * 64
    message = Message(session="doctor", round=0, sender=party, receiver="", body=bytes(LONG_BODY))
    try:
        relays.relay(url).exchange(str(uuid4()), party=party, messages=[message])
    except RelayRefused as error:
        return None if error.err_type == "room_not_found" else error
    except RelayUnavailable as error:
        return error
    return None


def _explain(error: BaseException, *, is_default: bool) -> tuple[str, str]:
    if not isinstance(error, RelayRefused):
        address = "VERTEX_RELAY_URL" if is_default else "VERTEX_RELAY_ALLOWED"
        return str(error), f"ask its operator, or check {address}, and VERTEX_RELAY_CA for a self-signed certificate"
    if error.err_type == "access_denied":
        key = "VERTEX_RELAY_API_KEY" if is_default else "VERTEX_RELAY_ALLOWED"
        return (
            "the relay does not recognise this vertex's API key",
            f"ask its operator for a new key, and set it in {key}",
        )
    if error.err_type == TOO_OLD:
        return error.message, f"ask its operator to upgrade it to release {VERSION}: docs/run/upgrade.md"
    return str(error), "configure the relay's proxy to accept request bodies of 17 MB"


def unreachable_peers() -> Iterator[str]:
    """Yield a line for each working relay at which some peers' letters may not arrive, if there are several relays.

    Only a worker can find that out, because the addresses of the peers' letterboxes are computed with the keystore.
    """
    if len(relays.urls()) == 1 or not has_master_key():
        return
    ways = {peer.name: channel_to(peer) for peer in Peer.objects.filter(suspended_at=None).order_by("name")}
    for url in [url for url, error in probe_all().items() if error is None] if ways else ():
        try:
            lacking = _unregistered(url, {name: address_at(url, way.outbound_secret) for name, way in ways.items()})
            absent = _unregistered(url, {name: ways[name].outbound for name in lacking})
        except (RelayRefused, RelayUnavailable) as error:
            yield f"{relays.name_of(url)} does not show which peers use it ({error})"
            continue
        if absent:
            yield (
                f"{', '.join(absent)} can't be reached through {relays.name_of(url)}: ask whether they are running, "
                "use that relay, and have accepted this vertex"
            )
        if exposed := [name for name in lacking if name not in absent]:
            yield (
                f"another relay's operator can block messages to {', '.join(exposed)} at {relays.name_of(url)}: "
                "ask them to use this name for that relay"
            )


def _unregistered(url: str, addresses: dict[str, str]) -> list[str]:
    """Return the names of the peers whose address a relay doesn't know."""
    registered = relays.relay(url).registered(list(addresses.values())) if addresses else []
    return [name for name, address in addresses.items() if address not in registered]
