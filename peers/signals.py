"""Signals of `peers`. They are sent in the transaction of the change, before its event is recorded.

`peer_admitted`: operators have accepted a card, or have ended a suspension. `peer_barred`: a peer is being suspended or
removed, or its card is being replaced. The argument of both is `peer`, a locked row.
"""

from django.dispatch import Signal

peer_admitted = Signal()
peer_barred = Signal()
