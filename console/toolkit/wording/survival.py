"""The losses that a key survives, in words."""

from django.template.defaultfilters import pluralize

from audit.risks import Risk, caution, danger
from reshare.ledger.selectors import KeyLedger
from reshare.ledger.survival import Condition, Survival

# For each condition: the key's present state, the advice, and the effect of a loss that leads to it.
_WORDS = {
    Condition.WORKS: (
        "can still sign and change its quorum",
        "Replace the lost holder soon, with “Request a reshare”.",
        "it could still sign and change its quorum",
    ),
    Condition.NEEDS_RESHARE: (
        "can't sign until it gets new shares, because a share was restored",
        "Change its quorum now if a holder is lost. Otherwise refresh its shares.",
        "it might be unable to sign until it gets new shares",
    ),
    Condition.SIGNS_ONLY: (
        "can still sign, but too few holders are left to change its quorum",
        "Restore a share from its backup, or move the funds to a new key.",
        "it could still sign, but no longer change its quorum",
    ),
    Condition.NEEDS_RECOVERY: (
        "can't sign now, but {means} can recover it",
        "Keep all backups and follow the recovery guide in the manual.",
        "it might need {means} to sign again",
    ),
    Condition.LOST: (
        "can't sign, and is lost: too few shares and backups are left",
        "Only a copy of the whole key, or a kit without recent drills, could still recover it.",
        "the funds could be lost forever",
    ),
}
# The state and the advice that replace those of `Condition.LOST`, which counts only the current shares.
_WITH_NEW_SHARES = ("can't sign now, and depends on the new shares of a reshare", "Keep those shares.")


def survival_note(ledger: KeyLedger, *, has_new_shares: bool) -> tuple[str, str] | None:
    """Return sentences about the lost vertices that a key survives, and their tone.

    `has_new_shares` is true if an incomplete reshare has left enough new shares to save the key.
    """
    if (found := ledger.survival) is None:
        return None
    counts = {"is recorded as lost,are recorded as lost": found.recorded_lost}
    counts["has a missing share,have missing shares"] = found.missing
    if losses := [f"{n} of its {found.parties} vertices {pluralize(n, words)}." for words, n in counts.items() if n]:
        state, advice = loss_words(found, has_new_shares=has_new_shares)
        return f"{' '.join(losses)} This key {state}. {advice}", tone_of(found)
    text, tone = _without_losses(found, has_kits=bool(ledger.kits))
    if found.condition != Condition.WORKS:
        return f"This key {state_of(found)}. {text}", "bad"
    if found.after_next_loss in (Condition.NEEDS_RESHARE, Condition.SIGNS_ONLY):
        return f"{text} {_next_loss(found)}", "warn"
    return text, tone


def loss_words(found: Survival, *, has_new_shares: bool) -> tuple[str, str]:
    """Return the words after "This key" for a key that has lost a vertex, and the sentences that follow them."""
    if found.condition == Condition.LOST and has_new_shares:
        return _WITH_NEW_SHARES
    return state_of(found), further_losses(found)


def loss_warning(found: Survival, *, has_new_shares: bool) -> Risk:
    """Return the warning about a key that has lost a vertex, or can't sign."""
    if found.condition == Condition.LOST:
        state, advice = loss_words(found, has_new_shares=has_new_shares)
        return danger(f"This key {state}.", advice)
    text = f"This key {state_of(found)}. {_next_loss(found)}"
    return (danger if tone_of(found) == "bad" else caution)(text, _WORDS[found.condition][1])


def state_of(found: Survival) -> str:
    """Return the words after "This key"."""
    return _WORDS[found.condition][0].format(means=_means(found))


def further_losses(found: Survival) -> str:
    """Return sentences about further losses of a key that has lost a vertex, and the advice."""
    advice = _WORDS[found.condition][1]
    if found.condition == Condition.LOST:
        return advice
    more = f"{found.lost_vertices} more {pluralize(found.lost_vertices, 'vertex,vertices')}"
    survives = f"It can survive the loss of {more}" if found.lost_vertices else "It can't survive another loss"
    if found.lost_vertices > found.by_shares:
        survives += f", but only with {_means(found)}"
    return f"{survives}. {_next_loss(found)} {advice}"


def tone_of(found: Survival) -> str:
    """Return the tone for a key that has lost a vertex."""
    return "warn" if found.condition == Condition.WORKS and found.lost_vertices else "bad"


def _next_loss(found: Survival) -> str:
    return f"After one more loss, {_WORDS[found.after_next_loss][2].format(means=_means(found))}."


def _means(found: Survival) -> str:
    return "its recovery kit" if found.by_kit else "its backups"


def _without_losses(found: Survival, *, has_kits: bool) -> tuple[str, str]:
    text = (
        f"With shares alone, this key survives the loss of {found.by_shares or 'none'} of its {found.parties} vertices."
    )
    if found.by_kit:
        return f"{text} With its drilled recovery kit, it survives the loss of all of them.", "good"
    if found.lost_vertices == found.parties:
        return (
            f"{text} With the backups of {found.backups} shares it survives losing them all, until the next "
            "reshare or refresh.",
            "busy",
        )
    lost = f"{found.by_shares + 1} {pluralize(found.by_shares + 1, 'vertex,vertices')}"
    if found.backups:
        text, lost = f"{text} Backups can restore {found.backups} of them.", f"{lost} without a backup"
    if has_kits:
        return (
            f"{text} Losing {lost} may lose the funds forever, because too few custodians have drilled its kit within "
            "a year.",
            "warn",
        )
    return f"{text} Losing {lost} loses the funds forever. A recovery kit prevents that.", "warn"
