"""Summaries of the decisions that let a person, a peer or this vertex act."""

from dataclasses import replace

from django.utils.html import format_html

from console.summaries.cards import large_digits
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import Change, Fact, bold, counted, joined
from console.toolkit.wording.summaries import Case, Summary


def api_key_summary(case: Case) -> Summary:
    """Return the summary of the decision to make another API key for a user."""
    user, keys = bold(case.statement["user"]), counted(case.statement["keys"], "key")
    wish = format_html("create an API key for the API user {}, which owns {}", user, keys)
    return Summary(wish, "One operator can revoke it, but signatures it has already obtained remain valid.")


def operator_groups_summary(case: Case) -> Summary:
    """Return the summary of the decision to enable an operator, or to change the operator's groups."""
    statement = case.statement
    groups = statement["groups_then"]
    noun = "groups" if len(groups) > 1 else "group"
    in_groups = format_html("the {} {}", noun, joined(groups)) if groups else "no group"
    text = "put the operator {} into {}" if statement["enabled"] else "enable the operator {} again, in {}"
    final = "An operator can be disabled again, but decisions made in the meantime remain valid."
    changes = [Change("groups", joined(statement["groups_now"]) or "none", joined(groups) or "none")]
    wish = format_html(text, bold(statement["operator"]), in_groups)
    return Summary(wish, final, changes=changes, replaces=["groups_now", "groups_then"])


def remove_passkeys_summary(case: Case) -> Summary:
    """Return the summary of the decision to remove an operator's passkeys."""
    passkeys = counted(len(case.statement["passkeys"]), "passkey")
    wish = format_html("remove {} of the operator {}", passkeys, bold(case.statement["operator"]))
    return Summary(wish, "A removed passkey can't be restored.")


def start_summary(case: Case) -> Summary:
    """Return the summary of the decision to start this vertex."""
    facts: list[Fact] = [("stopped by", actor_name(case.statement["stopped_by"], case.names))]
    final = "One operator can stop it again, but signatures made in the meantime remain valid."
    return Summary("start this vertex again", final, facts=facts, replaces=["stopped_by"])


def resume_peer_summary(case: Case) -> Summary:
    """Return the summary of the decision to end a peer's suspension."""
    statement = case.statement
    facts: list[Fact] = [
        ("fingerprint", large_digits(statement["digits"])),
        ("suspended by", actor_name(statement["suspended_by"], case.names)),
        ("policies that let it ask", ", ".join(statement["policies"]) or "none"),
    ]
    wish = format_html("resume the suspended peer {}", bold(statement["peer"]))
    final = "One operator can suspend it again, but signatures it has already obtained remain valid."
    return Summary(wish, final, facts=facts, replaces=["peer", "digits", "suspended_by", "policies"])


def resume_receipts_summary(case: Case) -> Summary:
    """Return the summary of the decision to exchange only receipts with a suspended peer."""
    wish = format_html("exchange receipts again with the suspended peer {}", bold(case.statement["peer"]))
    final = "Its permissions and standing approvals end, even if it is resumed later."
    return replace(resume_peer_summary(case), wish=wish, final=final)
