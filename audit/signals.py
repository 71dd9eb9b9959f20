"""Signals about operators' decisions, sent before the transaction commits. A receiver's error rolls it back."""

from django.dispatch import Signal

# The next two signals have the arguments `deletion`, `actor`, and `previous` (the deletion's old state). The
# first also has `is_automatic`.
deletion_confirmed = Signal()
deletion_rejected = Signal()
# Argument: `decision`, which waits for an operator's approval.
decision_proposed = Signal()
