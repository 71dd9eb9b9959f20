"""The progress of a reshare, or of each key of a move, in one line."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from django.db.models import Case, Q, QuerySet, Value, When
from django.urls import reverse
from django.utils.html import format_html_join

from audit.models import Deletion
from audit.names import names_of
from console.toolkit.lists.deletion_filters import remaining
from console.toolkit.wording.labels import Text, badge, joined
from console.toolkit.wording.parties import is_verified, keygen_ids, vertex_labels
from console.toolkit.wording.situations import SituationTexts, counted_waits
from console.toolkit.wording.vertices import Vertices
from reshare.models import Move, Reshare
from reshare.services.move_keys import UNSIGNED
from reshare.status.observing import situations_of

_TONES = {"moved": "good", "refused": "bad", "moving": "busy", "stored": "busy", "committed": "busy"}
_UNPROVEN, _HELD, _WRITTEN_OFF = "may still exist", "held", "written off"
_WRITE_OFFS = {"lost": "lost", "stolen": "stolen", "refused": "erasure refused"}
_LEDGER = (
    Deletion.State.ERASED,
    Deletion.State.CONFIRMED,
    _HELD,
    Deletion.State.PENDING,
    Deletion.State.ABORTED,
    *_WRITE_OFFS.values(),
    _WRITTEN_OFF,
    _UNPROVEN,
)
_BEGUN = (*Reshare.OPEN, Reshare.State.COMPLETE)
_LOOKED_INTO = 10  # open reshares whose receipts a page reads


def wait_of(row: Reshare) -> Text:
    """Return the sentence about whom an unfinished reshare waits for, or empty text."""
    if row.state not in _BEGUN or row.lost_at is not None:
        return ""
    rows = Reshare.objects.filter(id=row.id)
    return _headlines(rows, names_of(keygen_ids([*row.old_parties, *row.new_parties])))


def _headlines(reshares: QuerySet[Reshare], names: Mapping[str, str]) -> Text:
    """Return each different headline of these reshares once."""
    waits = counted_waits([SituationTexts(situation, names) for situation in situations_of(reshares).values()])
    return format_html_join(" ", "{}", ((texts.headline,) for texts, _ in waits))


class MovedKeys:
    """Some keys of `move_detail`, with their reshares and the deletion table."""

    def __init__(self, move: Move, keys: Sequence[Mapping[str, Any]], vertices: Vertices) -> None:
        self._keys, self._vertices = keys, vertices
        rids = [key["rid"] for key in keys if key["rid"]]
        attempts = Reshare.objects.filter(moved__move=move, rid__in=list(map(bytes.fromhex, rids)))
        self._reshares = {row.attempt: row for row in attempts.select_related("identity").defer("hellos")}
        self._ledger: defaultdict[str, dict[str, str]] = defaultdict(dict)
        shown = Case(
            *(When(remaining(cause), Value(words)) for cause, words in _WRITE_OFFS.items()),
            When(remaining("unproven"), Value(_UNPROVEN)),
            When(~Q(held=""), Value(_HELD)),
            default="state",
        )
        for rid, party, state in Deletion.objects.filter(attempt__in=rids).values_list("attempt", "keygen_id", shown):
            self._ledger[rid][party] = state
        self._signed = {
            party: name
            for key in keys
            for side in ("old", "new")
            for party, name in key["facts"][side]["parties"].items()
        }
        self._names = names_of({*self._signed, *(party for key in keys for party in key["keygen_ids"])})

    def name(self, party: str) -> str | None:
        """Return the name of a party's vertex, as `console.toolkit.wording.parties` takes it."""
        name = self._names.get(party)
        if is_verified(name) or party not in self._signed:
            return name
        return self._vertices.name_of(self._signed[party]) or name

    def lines(self) -> list[dict[str, Any]]:
        """Return each key with its stage and the state of its old shares."""
        return list(map(self._line, self._keys))

    def _line(self, key: Mapping[str, Any]) -> dict[str, Any]:
        row = self._reshares.get(key["rid"])
        share = row.new_share_id if row is not None and key["stage"] == "moved" else None
        share = share or (key["key_id"] if key["facts"]["gid"] else None)  # a joining vertex has no share before
        states = dict.fromkeys(key["waits_for_parties"], Deletion.State.PENDING.value) | self._ledger[key["rid"]]
        for party in key["waits_for_parties"] if key["lost"] else ():
            if states[party] not in _WRITE_OFFS.values():
                states[party] = _WRITTEN_OFF
        groups = [(state, [party for party in states if states[party] == state]) for state in _LEDGER]
        ledger = ((badge(str(state)), self._text(parties)) for state, parties in groups if parties)
        return {
            "name": key["facts"]["name"],
            "url": reverse("admin:keys_keyshare_change", args=[share]) if share else "",
            "public_key": key["public_key"],
            "stage": badge("left out" if key["stage"] == "refused" else key["stage"], _TONES.get(key["stage"], "")),
            "ledger": format_html_join("; ", "{} at {}", ledger),
            "reshare_url": reverse("admin:reshare_reshare_change", args=[row.pk]) if row is not None else "",
            "reason": key["reason"],
        }

    def waits(self, absent: Iterable[str | None] = ()) -> Text:
        """Return the sentences about whom the first unfinished keys wait for. Nobody waits for `absent` to erase."""
        away = set(absent)

        def is_awaited(party: str) -> bool:
            return self.name(party) not in away and not (away and self._signed.get(party) == UNSIGNED)

        rows = [
            row
            for key in self._keys
            if (row := self._reshares.get(key["rid"])) is not None and row.state in _BEGUN and row.lost_at is None
            if row.state in Reshare.OPEN or any(map(is_awaited, key["waits_for_parties"]))
        ]
        if not (first := sorted(rows, key=lambda row: not row.alarms)[:_LOOKED_INTO]):
            return ""
        parties = keygen_ids({party for row in first for party in (*row.old_parties, *row.new_parties)})
        names = {party: name for party in parties if (name := self.name(party)) is not None}
        return _headlines(Reshare.objects.filter(id__in=[row.id for row in first]), names)

    def _text(self, parties: Iterable[str]) -> Text:
        # A name that a vertex gives itself equals a peer's name with the same letters, so compare the types too.
        names = {(type(name), name) for name in map(self.name, parties)}
        return joined(vertex_labels(name for _, name in names))
