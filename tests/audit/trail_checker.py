"""An auditor's check of reshares, which reads only what each vertex exports. It imports nothing from Vertex.

    trails = check_trails({"a": Export(log, old_shares, decisions), ...}, share_exists)

It raises AssertionError unless every log obeys the commit rule, each vertex's files agree with each other and with
those of the other vertices, and the keystores have exactly the old shares that were not erased. Export the files only
after the vertices have come to rest.
"""

import csv
import json
import re
from collections import defaultdict
from dataclasses import dataclass, field
from io import StringIO
from typing import NamedTuple

VOTES = ("confirmed", "rejected", "aborted")
OUTCOMES = ("complete", "clean", "aborted", "superseded")


class Export(NamedTuple):
    """The texts of one vertex: `vertex audit_export`, and the CSV files of its old shares and of its decisions."""

    log: str
    old_shares: str
    decisions: str


@dataclass
class Trail:
    """What the files show about one reshare. Each dictionary is by the name of a vertex."""

    asked_by: dict = field(default_factory=dict)  # only vertices that were present
    answers: dict = field(default_factory=dict)  # the (actor, reason) pairs of its last decision
    votes: dict = field(default_factory=dict)  # one of `VOTES`; a holder that only followed has none
    erased: dict = field(default_factory=dict)  # the time in its own log
    outcome: dict = field(default_factory=dict)  # the last of `OUTCOMES` that its log has


@dataclass
class _Story:
    """One vertex's events about one reshare, as far as they have been read."""

    where: str
    asked_by: str | None
    required: int
    holders: list
    is_stored: bool = False
    deletion: dict | None = None  # the event of the last decision
    votes: dict = field(default_factory=dict)  # by keygen id
    erased: set = field(default_factory=set)
    erased_here: str | None = None
    outcome: str | None = None

    def read(self, event):
        """Add the next event. Fail if it comes before its cause."""
        kind, _, what = event["action"].partition(".")
        data, votes = event["data"], list(self.votes.values())
        confirmed, against = votes.count("confirmed"), len(votes) - votes.count("confirmed")
        is_committed = confirmed >= self.required

        def needs(cause, text):
            assert cause, f"{self.where}: event {event['seq']} ({event['action']}) comes before {text}"

        match kind, what:
            case "holder", "pending":
                self.is_stored = True
            case "holder", vote if vote in VOTES:
                self.votes[data["holder"]] = vote
            case "holder", "erased":
                needs(is_committed, "enough confirmations")
                self.erased.add(data["holder"])
            case "deletion", "confirmed" | "rejected":
                needs(self.is_stored or what == "rejected", "all new shares are stored")
                self.deletion = event
            case "reshare", "confirmed" if data["step"] == "confirm":
                needs(self.deletion and self.deletion["action"] == "deletion.confirmed", "the decision to confirm")
            case "reshare", "voted_abort" if data["step"] == "abort":
                needs(self.deletion and self.deletion["action"] == "deletion.rejected", "the decision to reject")
            case "reshare", "committed" | "erase" | "deleted":
                needs(is_committed, "enough confirmations")
                needs(what != "deleted" or self.erased_here, "the erasure")
                self.erased_here = event["time"] if what == "erase" else self.erased_here
            case "reshare", step if step.startswith("accept_"):
                needs(is_committed, "enough confirmations")
            case "reshare", "activate" | "complete" | "completed":
                needs(len(self.erased) >= self.required, "enough erasures")
            case "reshare", "clean":
                needs(self.erased == set(self.holders), "all erasures")
            case "reshare", "aborted" | "park":
                needs(against > len(self.holders) - self.required, "enough votes against")
        if kind == "reshare" and what in OUTCOMES:
            self.outcome = what


def check_trails(exports, share_exists):
    """Check the `Export` of each vertex, and return a `Trail` for each `rid`.

    `share_exists(vertex, key_id)` tells whether that vertex's keystore can still open the share with this id.
    """
    rows = {name: _rows(export.old_shares) for name, export in exports.items()}
    # A vertex's own rows are those with its name as the company.
    vertices = {row["keygen_id"]: name for name in exports for row in rows[name] if row["company"] == name}
    trails, seen = defaultdict(Trail), defaultdict(list)
    for name, export in exports.items():
        events = [line for line in map(json.loads, export.log.splitlines()) if "action" in line]
        stories, decisions = _stories(name, events), _rows(export.decisions)
        listed = {(row["rid"], row["keygen_id"]) for row in rows[name]}
        for rid, story in stories.items():
            assert not story.is_stored or {(rid, holder) for holder in story.holders} <= listed, story.where
            _add(trails[rid], name, story, vertices)
            seen[rid].append(story)
        for row in rows[name]:
            story = stories[row["rid"]]
            _check_row(row, story)
            if row["company"] == name and story.deletion is not None:
                trails[row["rid"]].answers[name] = _answers(row, story, decisions)
        _check_keystore(name, events, stories, share_exists)
    for rid, stories in seen.items():
        for story in stories:
            _check_against_holders(story, trails[rid], vertices)
    return dict(trails)


def _rows(text):
    """Read a CSV file, and remove the apostrophes that protect its cells from spreadsheets."""
    rows = csv.DictReader(StringIO(text.removeprefix("\N{BYTE ORDER MARK}"), newline=""))
    return [{column: re.sub(r"(^|[;\t\r\n])'", r"\1", cell) for column, cell in row.items()} for row in rows]


def _stories(name, events):
    asked, stories = {}, {}
    for event in events:
        action, data = event["action"], event["data"]
        if action == "reshare.requested":
            asked[data["reshare"]] = event["actor"]
        elif action in ("reshare.began", "reshare.told"):
            where = f"{name}, reshare {data['rid'][:12]}"
            assert event["subject"] in asked or action == "reshare.told", f"{where}: nobody asked for it"
            stories[data["rid"]] = _Story(where, asked.get(event["subject"]), data["d"], data["old_quorum"]["parties"])
        elif action.startswith(("reshare.", "holder.", "deletion.")) and (rid := data.get("rid", data.get("attempt"))):
            assert rid in stories, f"{name}: event {event['seq']} ({action}) comes before its reshare began"
            stories[rid].read(event)
    return stories


def _add(trail, name, story, vertices):
    if story.asked_by is not None:
        trail.asked_by[name] = story.asked_by
    for holder, vote in story.votes.items():
        if vertices.get(holder) == name:
            trail.votes[name] = vote
    if story.erased_here is not None:
        trail.erased[name] = story.erased_here
    trail.outcome[name] = story.outcome


def _check_row(row, story):
    """Check that a row of old shares says the same as the log."""
    holder, where = row["keygen_id"], f"{story.where}, row of {row['company']}"
    is_erased, vote = holder in story.erased, story.votes.get(holder)
    assert row["asked_by"] == (story.asked_by or ""), where
    assert (row["vote"] if row["vote"] in VOTES else None, bool(row["voted_at"])) == (vote, bool(vote)), where
    assert vote != "confirmed" or (row["decision"], bool(row["confirmed_at"])) == ("confirmed", True), where
    assert (row["old_share"] == "erased", row["state"] == "erased", bool(row["erased_at"])) == (is_erased,) * 3, where
    assert story.outcome != "aborted" or (row["state"], row["old_share"]) == ("aborted", "kept"), where


def _answers(row, story, decisions):
    """Return the people and reasons of a vertex's decision. The log and both CSV files must agree about them."""
    event, data = story.deletion, story.deletion["data"]
    assert (row["decided_by"], row["proposed_by"]) == (event["actor"], data["proposed_by"] or ""), story.where
    subjects = row["id"], data.get("bulk"), data["reason"].removeprefix("move ")
    about = [decision for decision in decisions if decision["subject"] in subjects and decision["decided_by"]]
    if not any(decision["kind"] == "move" for decision in about):  # a move's reasons are only in its own decision
        assert (row["proposed_reason"], row["reason"]) == (data.get("proposed_reason", ""), data["reason"]), story.where
    columns = ("proposed_by", "proposed_reason", "decided_by", "reason")
    if row["proposed_by"]:
        assert any(all(decision[column] == row[column] for column in columns) for decision in about), story.where
    first = [(row["proposed_by"], row["proposed_reason"])] if row["proposed_by"] else []
    return [*first, (row["decided_by"], row["reason"])]


def _check_against_holders(story, trail, vertices):
    """Check that a vertex says nothing about a holder that the holder's own log doesn't say."""
    for holder in vertices.keys() & set(story.holders):
        name = vertices[holder]
        assert holder not in story.votes or story.votes[holder] == trail.votes.get(name), f"{story.where}: {name}"
        assert holder not in story.erased or name in trail.erased, f"{story.where}: {name} has logged no erasure"


def _check_keystore(name, events, stories, share_exists):
    """Check that a vertex has exactly those old shares that no reshare has erased.

    The request names the old share of a vertex that was present. An absent one names it only if somebody decided.
    """
    asked = {event["data"]["reshare"]: event for event in events if event["action"] == "reshare.requested"}
    attempts = defaultdict(set)
    for event in events:
        if event["action"] == "reshare.began" and (request := asked[event["subject"]])["data"]["role"] != "joining":
            attempts[request["subject"]].add(event["data"]["rid"])
        elif event["action"] in ("deletion.confirmed", "deletion.rejected"):
            attempts[event["data"]["key_id"]].add(event["data"]["attempt"])
    for key_id, rids in attempts.items():
        is_erased = any(stories[rid].erased_here for rid in rids)
        assert share_exists(name, key_id) != is_erased, f"{name}: the keystore contradicts the log about {key_id}"
