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
    shares = KeyShare.objects.filter(identity__in={each.key_id for each in records}).select_related("user")
    shares = shares.only("identity", "name", "scheme", "created_at", "public_key", "user__name")
    newest = shares.exclude(public_key=None).exclude(state="discarded").order_by("identity_id", "-created_at")
    keys = {each.identity_id: each for each in newest.distinct("identity_id")}
    ids = {each: str(keys[each.key_id].id if each.key_id in keys else each.share_id) for each in records}
    effects = {each: effects_in({"effects": each.effects}) for each in records}
    words = vocabularies(
        [(ids[each], effects[each]) for each in records], [(ids[each], each.sender) for each in records if each.sender]
    )
    return [
        DescribedPayment(
            each, *_names(keys.get(each.key_id)), Wording(effects[each], words[ids[each]], sender=each.sender)
        )
        for each in records
    ]


def _names(share: KeyShare | None) -> tuple[str, str, str]:
    return (
        (share.title, public_key_hex(share.scheme, share.public_key) or "", share.user.name) if share else ("", "", "")
    )
