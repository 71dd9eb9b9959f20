"""Summaries of the decisions about a share that is backed up or restored, or that has banned a party."""

from collections.abc import Iterator

from django.utils.html import format_html

from audit.risks import caution
from console.summaries.words import key_text, policies_text
from console.toolkit.wording.labels import Fact, joined, quoted, whole
from console.toolkit.wording.parties import parties_text, party_ids, party_label
from console.toolkit.wording.summaries import Case, Summary


def backup_summary(case: Case) -> Summary:
    """Return the summary of the decision that operators get a backup of a share."""
    wish = format_html("make an encrypted backup of this vertex's share of {}", key_text(case))
    final = "The download can't be undone: erasing the share does not erase the file."
    return Summary(wish, final, facts=_backup_facts(case), replaces=["backup_key", "policies"])


def automatic_backups_summary(case: Case) -> Summary:
    """Return the summary of the decision that this vertex keeps a backup of every share in a directory."""
    statement = case.statement
    facts: list[Fact] = [("backup key", whole(statement["backup_key"])), ("directory", statement["directory"])]
    warnings = []
    if (earlier := statement.get("replaces")) is not None:
        facts += [("earlier backup key", whole(earlier["backup_key"])), ("earlier directory", earlier["directory"])]
        text = "Current files are written again. Those in an earlier directory stay there, and in the ledger."
        warnings.append(caution(text, "If the directory is only unmounted, mount it instead."))
    final = "Whoever has the backup key and a file can read that share."
    wish = "keep an encrypted backup of every share in a directory"
    return Summary(wish, final, warnings, facts, replaces=["backup_key", "directory", "replaces"])


def unrecoverable_summary(case: Case) -> Summary:
    """Return the summary of the decision that keys need no way of recovery."""
    titles, number = case.statement["keys"], case.statement["number"]
    keys = format_html("the key {}", quoted(titles[0])) if number == 1 else f"{number} keys"
    facts: list[Fact] = [("key", quoted(title)) for title in titles]
    if more := number - len(titles):
        facts.append(("further", f"{more} more, listed on the “Backups” page"))
    wish = format_html("accept that {} could not be recovered", keys)
    return Summary(wish, "The funds of a lost key can't be recovered.", facts=facts, replaces=["keys", "number"])


def rescue_summary(case: Case) -> Summary:
    """Return the summary of the decision that operators get a rescue backup of a new share."""
    wish = format_html("make a rescue backup of this vertex's new share of {}", key_text(case))
    final = "The download can't be undone: erasing the share does not erase the file."
    lost = case.statement["old_shares_gone"]
    facts: list[Fact] = [("old shares lost or erased", parties_text(lost, case.names)), *_backup_facts(case)]
    replaced = ["backup_key", "policies", "old_shares_gone"]
    return Summary(wish, final, facts=facts, ids=party_ids(lost, case.names), replaces=replaced)


def _backup_facts(case: Case) -> Iterator[Fact]:
    yield "backup key", whole(case.statement["backup_key"])
    yield "policies", policies_text(case.statement["policies"])


def let_act_summary(case: Case) -> Summary:
    """Return the summary of the decision that a restored share may sign again."""
    wish = format_html("let this vertex's restored share of {} sign again", key_text(case))
    final = "Signatures and shares that it produces can't be taken back."
    ids = party_ids(case.statement["banned"], case.names)
    return Summary(wish, final, facts=_restored_facts(case), ids=ids, replaces=["policy", "banned"])


def _restored_facts(case: Case) -> Iterator[Fact]:
    yield "policy", policies_text([case.statement["policy"]])
    yield "banned", joined(party_label(party, case.names) for party in case.statement["banned"]) or "none"


def lift_bans_summary(case: Case) -> Summary:
    """Return the summary of the decision to lift a share's bans."""
    since = {ban["keygen_id"]: ban["at"] for ban in case.statement["banned"]}
    wish = format_html("lift the ban on {} for {}", parties_text(since, case.names), key_text(case))
    final = "A holder that cheated gets another guess at this vertex's secrets, which can't be taken back."
    facts: list[Fact] = [
        ("banned", format_html("{} since {}", party_label(party, case.names), time)) for party, time in since.items()
    ]
    return Summary(wish, final, facts=facts, ids=party_ids(since, case.names), replaces=["banned"])
