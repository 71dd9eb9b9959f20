"""The values of `err_code` that the client acts on."""

APPROVAL_REQUIRED = "approval_required"
CANCELLED = "cancelled"
DONE_ELSEWHERE = "done_elsewhere"
IN_PROGRESS = "in_progress"
INVALID_VERTEX = "invalid_vertex"
MAY_BE_DONE_ELSEWHERE = "may_be_done_elsewhere"
REQUEST_SIGNATURES_REQUIRED = "request_signatures_required"
SIGNED_REQUESTS_UNSUPPORTED = "signed_requests_unsupported"
TIMED_OUT = "timed_out"
CERTIFICATE_UNTRUSTED = "certificate_untrusted"  # set by the client, never by a vertex
