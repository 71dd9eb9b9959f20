"""A reshare's situation as HTML. `reshare.status.phases` has the words."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property

from django.utils.html import format_html, format_html_join

from console.toolkit.wording.labels import Text, badge
from console.toolkit.wording.parties import parties_text
from keys import clock
from reshare.status.phases import EFFECTS, Action
from reshare.status.sentences import advice_of, blanks_of
from reshare.status.situation import Situation

_NEVER = datetime.max.replace(tzinfo=UTC)
AFTER_SECOND_OPERATOR = "The second operator can erase the old shares of {erased}."


@dataclass(frozen=True)
class SituationTexts:
    """The texts about where a reshare stands. `names` are the vertices' names by keygen id."""

    situation: Situation
    names: Mapping[str, str]

    @property
    def badge(self) -> Text:
        return badge(self.situation.words.label, self.situation.words.tone)

    @property
    def headline(self) -> Text:
        """The sentence about what is happening, and whom the reshare waits for."""
        return self.fill(self.situation.words.headline)

    @property
    def advice(self) -> Text:
        """The sentences about what operators should know and do. It may be empty."""
        return format_html_join(" ", "{}", zip(map(self.fill, advice_of(self.situation))))

    def effect(self, action: Action) -> Text:
        """Return what an action would do now, or empty text if it can't succeed."""
        effect = self.situation.actions.get(action)
        return self.fill(EFFECTS[effect]) if effect else ""

    def fill(self, sentence: str) -> Text:
        """Return a sentence with the blanks of `blanks_of` filled in."""
        return format_html(sentence, **self._blanks)

    @cached_property
    def _blanks(self) -> dict[str, str]:
        def name(parties: Sequence[str], word: str) -> Text:
            return parties_text(parties, self.names, word)

        return blanks_of(self.situation, name, format_html, clock.now())


def counted_waits(situations: Sequence[SituationTexts]) -> list[tuple[SituationTexts, int]]:
    """Return the most urgent of the keys that wait in the same phase for the same companies, and their number."""
    groups = defaultdict[object, list[SituationTexts]](list)
    for texts in sorted(situations, key=lambda texts: texts.situation.observed.own.deadline or _NEVER):
        groups[texts.situation.phase, texts.fill("{who}")].append(texts)
    return [(group[0], len(group)) for group in groups.values()]
