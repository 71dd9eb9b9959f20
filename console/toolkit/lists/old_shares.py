"""The rows in the list of old shares and in its CSV file. They show the same account as the reshare's page."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from audit.models import Deletion
from reshare.history.reasons import OwnDecision
from reshare.history.selectors import Participant, ReshareAccount, accounts_of
from reshare.history.timeline import vote_time
from reshare.models import Reshare
from reshare.possession.old_quorum import old_quorums_now
from reshare.possession.status import Loss
from reshare.proofs.conduct import OldShare, Vote

ADDED_COLUMNS = (
    *("old_share", "erasure_cause", "vote", "voted_at", "reshare_state"),
    *("asked_by", "proposed_by", "proposed_reason", "reason", "waivers"),
)


@dataclass(frozen=True)
class OldShareRow:
    """A deletion with its holder's part in the account. Both are None if this vertex doesn't know the reshare.

    The deletion's own `state` and times only follow the commit rule. For example, the row of an aborted attempt
    becomes `erased` once a later attempt has erased the same share.
    """

    deletion: Deletion
    account: ReshareAccount | None = None
    party: Participant | None = None
    loss: Loss | None = None

    @property
    def old_share(self) -> OldShare | None:
        return self.party.old_share if self.party else None

    @property
    def vote(self) -> Vote | None:
        return self.party.vote if self.party else None

    @property
    def voted_at(self) -> datetime | None:
        return vote_time(self.party) if self.party else None

    @property
    def asked_by(self) -> str | None:
        return self.account.reasons.asked_by if self.account else self.deletion.requested_by

    @property
    def own_decision(self) -> OwnDecision | None:
        """The last decision about a share of this vertex. A move's approval counts once it has confirmed the share."""
        if self.account is None or not self.deletion.own or not self.account.reasons.decisions:
            return None
        has_effect = self.deletion.decided_by is not None or self.vote == Vote.REJECTED
        return self.account.reasons.decisions[-1] if has_effect else None

    @property
    def decision(self) -> str | None:
        """Whether the holder's operators or policy have confirmed or rejected."""
        by_vote = str(self.vote) if self.vote in (Vote.CONFIRMED, Vote.REJECTED) else None
        return self.deletion.decision or by_vote

    @property
    def decided_by(self) -> str | None:
        """This vertex's actor, or what a peer has signed, such as "two operators"."""
        if self.deletion.own:
            return self.own_decision.decided_by if self.own_decision else self.deletion.decided_by
        return self.party.conduct.decided_by if self.party and self.party.conduct else None

    @property
    def state(self) -> str:
        return Deletion.State.ABORTED if self.old_share == OldShare.KEPT else self.deletion.state

    @property
    def is_open(self) -> bool:
        """Whether the reshare has neither completed nor been given up."""
        return self.account is not None and self.account.reshare.state in Reshare.OPEN

    @property
    def confirmed_at(self) -> datetime | None:
        if self.party is not None and self.decision != "confirmed":
            return None
        return self.deletion.confirmed_at or self.voted_at

    @property
    def erased_at(self) -> datetime | None:
        return None if self.old_share == OldShare.KEPT else self.deletion.erased_at

    def added_cells(self) -> Sequence[object]:
        """Return the values of `ADDED_COLUMNS`."""
        account, decision = self.account, self.own_decision
        holder = self.old_share, self.party.erasure_cause if self.party else None, self.vote, self.voted_at
        reshare = account.reshare.state if account else None, self.asked_by
        first = (decision.proposed_by, decision.proposed_reason) if decision else (None, None)
        return *holder, *reshare, *first, decision.reason if decision else self.deletion.reason, self._waivers()

    def _waivers(self) -> str:
        """Return whose proofs this vertex's operators have waived, who did and why, with one line for each waiver."""
        lines = []
        for waiver in self.account.reasons.waivers if self.account and self.deletion.own else ():
            answers = (f"; {actor}: {reason}" for actor, reason in (waiver.decision.answers if waiver.decision else ()))
            lines.append(f"{waiver.keygen_id} ({waiver.status}){''.join(answers)}")
        return "\n".join(lines)


def rows_of(deletions: Sequence[Deletion]) -> list[OldShareRow]:
    """Return a row for each deletion, with a fixed number of queries."""
    reshares = Reshare.objects.filter(rid__in={bytes.fromhex(deletion.attempt) for deletion in deletions})
    rows = list(reshares.select_related("identity", "old_share").defer("hellos", "old_share__sealed_share"))
    found: dict[tuple[str, str], tuple[ReshareAccount, Participant, Loss | None]] = {}
    for account, quorum in zip(accounts_of(rows, with_new_shares=False), old_quorums_now(rows), strict=True):
        losses = {holder.keygen_id: holder.loss for holder in quorum.losses}
        for party in account.old_holders:  # a vertex can have several parties, and each has a row of the reshare
            if party.here or (account.reshare.attempt, party.keygen_id) not in found:
                found[account.reshare.attempt, party.keygen_id] = account, party, losses.get(party.keygen_id)
    return [OldShareRow(deletion, *found.get((deletion.attempt, deletion.keygen_id), ())) for deletion in deletions]
