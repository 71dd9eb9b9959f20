"""The API's error types with their HTTP status. `make reference` copies the comments into docs/reference/errors.md."""

ERROR_STATUS = {
    #: The token is missing, unknown, expired or revoked, or its operator is not in any group. Also returned when a peer
    #: is suspended.
    "access_denied": 401,
    #: This `key_id` already has a share, or one is being generated. Create a new `key_id`.
    "already_performed_keygen": 400,
    #: The request has already been decided, has ended, or needs no decision.
    "already_voted": 400,
    #: There is no such API key, or it is revoked.
    "api_key_not_found": 400,
    #: The threshold or the number of parties is invalid, or doesn't match the key.
    "bad_n_and_t_params": 400,
    #: A receipt is damaged, forged, or about something else.
    "bad_receipt": 400,
    #: The request is invalid, and the message lists each problem. The status is 413 if the body is too large, and 415
    #: if the content type is not JSON.
    "bad_request_params": 400,
    #: The batch has too many requests. Split it.
    "batch_too_large": 400,
    #: The deletion can't be confirmed yet. The message says which step must happen first.
    "deletion_not_ready": 400,
    #: The request failed, expired or was cancelled, or a payment can't succeed. If a protocol failed, the message gives
    #: the round and the parties that were missing or at fault. `missing: 1 of b, c` means that either could have
    #: signed.
    "executor_result": 400,
    #: An internal error occurred and was logged. Retry with the same `Idempotency-Key`, unless the error asks for a new
    #: one.
    "internal_problem": 500,
    #: The key is unknown, or belongs to another user or scheme.
    "key_id_not_exists": 400,
    #: The key has not been generated yet, or not all parties have stored their shares.
    "key_operation_before_keygen": 400,
    #: Another party may have the signature. Retry exactly the same message, with the same `Idempotency-Key` unless
    #: the error asks for a new one. See docs/use/retries.md#a-failed-signature-may-exist.
    "may_be_signed": 400,
    #: The endpoint doesn't support this HTTP method.
    "method_not_allowed": 405,
    #: The endpoint or the requested object doesn't exist.
    "not_found": 404,
    #: An Ethereum payment was cancelled or replaced in a finalized block.
    "not_paid": 400,
    #: A component of the vertex is down or busy. Retry after `Retry-After`, with the same `Idempotency-Key`.
    "not_ready": 503,
    #: The policy can't be deleted, because it is attached to keys.
    "policy_in_use_by_keys": 400,
    #: The policy can't be deleted, because it is a user's default policy.
    "policy_in_use_by_users": 400,
    #: The policy doesn't exist, or there are no pending received rules or proposals.
    "policy_not_found": 400,
    #: A rule or an operator rejected the request, or it still needs approval.
    "policy_validation_failed": 400,
    #: Another reshare is open, a move is open or rejected, a kit requires a move, the share is suspended, or a party is
    #: banned.
    "reshare_conflict": 400,
    #: This new share can't be used until enough old shares are erased.
    "reshare_not_complete": 400,
    #: The room could not be created at the relay.
    "room_creation_problem": 400,
    #: The rule can't be deleted, because a policy uses it.
    "rule_in_use": 400,
    #: There is no such rule.
    "rule_not_found": 400,
    #: The policy doesn't have this rule.
    "rule_not_in_policy": 400,
    #: `VERTEX_BACKUP` or `VERTEX_BACKUP_PUBLIC_KEY` doesn't allow this backup.
    "server_share_backup_setting_disabled": 400,
    #: This share has been erased. To use the key's current share, pass the public key as `key_id`.
    "share_erased": 400,
    #: A reshare has replaced this share, or its key was exported.
    "share_superseded": 400,
    #: The caller has exceeded a limit. Retry after `Retry-After`, with the same `Idempotency-Key`.
    "too_many_requests": 429,
    #: The user has too many keys without a share. Use or delete some.
    "too_many_unused_keys": 400,
    #: The name or address is taken, or the vertex already has this share.
    "unique_violation": 400,
    #: The user can't be deleted, because it has shares that aren't erased.
    "user_has_associated_keys": 400,
    #: There is no such user.
    "user_id_not_exists": 400,
    #: Another user has this name.
    "user_name_already_exists": 400,
    #: The vertex is stopped until two operators start it.
    "vertex_stopped": 400,
    #: The token lacks the role or scope that this request requires.
    "you_have_to_be_admin": 400,
}
