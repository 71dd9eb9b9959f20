"""The keys whose shares are in the keystore, but can't be used, because a restored database lacks their party."""

from datetime import timedelta

from django.db.models import Min
from django.utils import timezone

from audit.models import Event
from keys.models import KeyShare
from keys.selectors import public_key_hex

SHOWN_FOR = timedelta(days=30)  # the other holders need not ever let this vertex join again


def lost_keys() -> list[str]:
    """Return the public keys that this vertex has lately lost, and has not got a share of since."""
    reports = Event.objects.filter(action="share.not_restored", data__has_key="public_key")
    shares = reports.values("subject", "data__public_key").annotate(first=Min("time"))  # each start reports it again
    lost = {each["data__public_key"] for each in shares.filter(first__gt=timezone.now() - SHOWN_FOR)}
    stored = [bytes.fromhex(parity + key) for key in lost for parity in ("", "02", "03")]  # BIP340 shows no parity
    held = KeyShare.objects.filter(public_key__in=stored, state__in=KeyShare.SIGNING)
    return sorted(lost - {public_key_hex(*each) for each in held.values_list("scheme", "public_key")})
