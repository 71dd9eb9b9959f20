"""The list of remaining steps on the overview, with what the console offers for each."""

from dataclasses import dataclass

from keys.models import ApiUser, KeyShare
from node.remaining_steps import Step, remaining_steps


@dataclass(frozen=True, slots=True)
class FirstSteps:
    """The remaining steps. They come first on the page until this vertex has had a key."""

    remaining: list[Step]
    is_new: bool
    has_api_user: bool

    @property
    def has_peers(self) -> bool:
        return all(step.name != "peers" for step in self.remaining)


def first_steps() -> FirstSteps | None:
    """Return the remaining steps, or None if all are done."""
    if not (remaining := remaining_steps()):
        return None
    used = (*KeyShare.SIGNING, KeyShare.State.SUPERSEDED, KeyShare.State.ERASED)
    is_new = not KeyShare.objects.filter(state__in=used).exists()
    return FirstSteps(remaining, is_new, has_api_user=not is_new or ApiUser.objects.exists())
