"""Rows of the list of payments with their names and words, for the console, its export and the API."""

from collections.abc import Sequence
from typing import NamedTuple

from keys.address_book.vocabulary import vocabularies
from keys.address_book.wording import Wording
from keys.chains.phrases import Phrase, capitalized
from keys.effects import effects_in
from keys.models import KeyShare
from keys.selectors import public_key_hex
from wallets.models import PaymentRecord


class DescribedPayment(NamedTuple):
    """A row, the present names of its key and that key's user, and the words for its effects."""

    record: PaymentRecord
    key_name: str
    public_key: str
    user_name: str
    wording: Wording

    @property
    def phrase(self) -> Phrase:
        return capitalized(self.wording.phrase()) if self.wording.effects else ()


def described(records: Sequence[PaymentRecord]) -> list[DescribedPayment]:
    """Return the description of each row. The number of queries is fixed."""
    shares = KeyShare.objects.filter(identity__in={record.key_id for record in records}).select_related("user")
    shares = shares.only("identity", "name", "scheme", "created_at", "public_key", "user__name")
    newest = shares.exclude(public_key=None).exclude(state="discarded").order_by("identity_id", "-created_at")
    keys = {share.identity_id: share for share in newest.distinct("identity_id")}
    ids = {record: str(keys[record.key_id].id if record.key_id in keys else record.share_id) for record in records}
    effects = {record: effects_in({"effects": record.effects}) for record in records}
    words = vocabularies(
        [(ids[record], effects[record]) for record in records],
        [(ids[record], record.sender) for record in records if record.sender],
    )
    return [
        DescribedPayment(
            record, *_names(keys.get(record.key_id)), Wording(effects[record], words[ids[record]], sender=record.sender)
        )
        for record in records
    ]


def _names(share: KeyShare | None) -> tuple[str, str, str]:
    return (
        (share.title, public_key_hex(share.scheme, share.public_key) or "", share.user.name) if share else ("", "", "")
    )
