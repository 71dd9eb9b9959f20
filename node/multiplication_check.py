"""The check whether this vertex can refuse the old form of ECDSA's multiplication (VERTEX_CORRECTED_ONLY)."""

from collections.abc import Iterator

from django.conf import settings

from audit.names import TypedName
from keys.names import names
from mpc.identity import encode_keygen_id
from node import queries

_MAX_LISTED = 10


def refused_signers() -> Iterator[tuple[str, str]]:
    """Yield a fault and its remedy if this vertex refuses a form that parties of its keys need."""
    old, _ = _lagging()
    if old and settings.VERTEX_CORRECTED_ONLY:
        yield (
            f"this vertex refuses to sign with parties that need the old form: {old}",
            "ask them to upgrade, then sign once with each; or remove VERTEX_CORRECTED_ONLY until they have upgraded",
        )


def advice() -> str:
    """Return whether the old form can be refused now, or which parties prevent that."""
    is_on = settings.VERTEX_CORRECTED_ONLY
    old, unknown = _lagging()
    sentences = ["The old form is refused." if is_on else "Any signer can still choose the old form."]
    if old:
        sentences.append(f"At their last contact, these parties needed it: {old}.")
    if unknown:
        sentences.append(f"Sign once with these parties, or ask whether they have upgraded: {unknown}.")
    if not (is_on or old or unknown):
        sentences.append("No party of this vertex's keys needs it, so set VERTEX_CORRECTED_ONLY=1.")
    return " ".join(sentences)


def _lagging() -> tuple[str, str]:
    """Return the parties that need the old form, and those of which that is unknown, each as a text."""
    parties = {encode_keygen_id(party): is_old for party, is_old in queries.parties_without_correction()}
    named = {
        party: f"{party} ({name})" if isinstance(name, TypedName) else name for party, name in names(parties).items()
    }
    old = {named.get(party, party) for party, is_old in parties.items() if is_old}
    return _listed(old), _listed({named.get(party, party) for party in parties} - old)


def _listed(parties: set[str]) -> str:
    shown = sorted(parties, key=lambda name: (len(name), name))[:_MAX_LISTED]  # peers' names before keygen ids
    more = len(parties) - len(shown)
    return ", ".join(shown) + (f" and {more} more" if more else "")
