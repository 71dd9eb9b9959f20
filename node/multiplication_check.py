"""The check whether this vertex can refuse the old form of ECDSA's multiplication (VERTEX_CORRECTED_ONLY)."""

from collections.abc import Iterator

from django.conf import settings

from audit.names import TypedName
from keys.names import names
from mpc.identity import encode_keygen_id
from node import queries
from peers.alarms import downgraded_signers

_MAX_LISTED = 10


def faults() -> Iterator[tuple[str, str]]:
    """Yield a fault and its remedy for downgrades, and if this vertex refuses a form that parties of its keys need."""
    downgraded, old, _ = _lagging()
    if downgraded:
        yield (
            f"these parties downgraded from the corrected multiplication to the old form: {downgraded}",
            "ask their operators why. Have them upgrade and sign once with each, or reshare without them. "
            "Only VERTEX_CORRECTED_ONLY=1 refuses their signatures",
        )
    if old and settings.VERTEX_CORRECTED_ONLY:
        yield (
            f"this vertex refuses to sign with parties that need the old form: {old}",
            "ask them to upgrade, then sign once with each; or remove VERTEX_CORRECTED_ONLY until they have upgraded",
        )


def advice() -> str:
    """Return whether the old form can be refused now, or which parties prevent that."""
    is_on = settings.VERTEX_CORRECTED_ONLY
    _, old, unknown = _lagging()
    sentences = [
        "This vertex signs only with ECDSA's corrected multiplication, as recommended."
        if is_on
        else "Any signer can still choose ECDSA's old multiplication."
    ]
    if recent := _listed(set(downgraded_signers())):
        sentences.append(f"These parties downgraded to the old one within the last day: {recent}.")
    if old:
        sentences.append(f"At their last contact, these parties needed the old one: {old}.")
    if unknown:
        sentences.append(
            f"These parties haven't signed with this vertex yet, so they may still need the old one: {unknown}."
        )
    if not (is_on or old or unknown):
        sentences.append("No holder of this vertex's keys needs it, so set VERTEX_CORRECTED_ONLY=1.")
    return " ".join(sentences)


def _lagging() -> tuple[str, str, str]:
    """Return the parties that went back to the old form, those that need it, and the unknown ones, each as a text."""
    parties = {encode_keygen_id(party): state for party, state in queries.parties_without_correction()}
    named = {
        party: f"{party} ({name})" if isinstance(name, TypedName) else name for party, name in names(parties).items()
    }
    downgraded, old, unknown = (
        {named.get(party, party) for party in parties if parties[party] == state}
        for state in ("downgraded", "old", "unknown")
    )
    return _listed(downgraded), _listed(old - downgraded), _listed(unknown - old - downgraded)


def _listed(parties: set[str]) -> str:
    shown = sorted(parties, key=lambda name: (len(name), name))[:_MAX_LISTED]  # peers' names before keygen ids
    more = len(parties) - len(shown)
    return ", ".join(shown) + (f" and {more} more" if more else "")
