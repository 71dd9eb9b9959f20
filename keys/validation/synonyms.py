"""Names that people and other services use for the fields of requests."""

# A synonym counts only in requests that have its field. Case and separators don't matter.
SYNONYMS: dict[str, str] = {
    "after": "cursor starting_after start_after after_id after_seq page_token",
    "allows": "allowed allowed_actions grants permissions",
    "callers": "peers peer peer_names caller_names allowed_callers allowed_peers requesters initiators",
    "callers_sign_anything": "waiver sign_anything sign_any sign_all sign_everything",
    "chain_code": "chain_code_hex",
    "deletions_required": "deletions required_deletions min_deletions deletions_needed",
    "derivation_path": "path hd_path key_path bip32_path bip44_path derive_path deriv_path derivation child_path",
    "dry_run": "simulate simulation preview test_mode validate_only check_only",
    "events": "event_types event_type event_names enabled_events topics",
    "expected_pubkey": "expected_public_key expected_key expected_pk expected_address",
    "expires_in": "expires expires_at expires_after expire expiry expiration expires_in_seconds lifetime ttl valid_for",
    "export_to": "export_id recipient",
    "extra_data": "additional_data",
    "gas": "gas_limit",
    "hash_algo": "hash hash_algorithm hash_alg hash_function hash_type hashing_algorithm",
    "importer_keygen_id": "importer importer_id",
    "jwt_alg": "alg algorithm jwt_algorithm",
    "key_format": "format private_key_format",
    "key_id": "key key_uuid",
    "keygen_ids": "new_keygen_ids others_keygen_ids",
    "limit": "page_size per_page max_results",
    "max_fee_per_gas": "gas_price price max_fee fee",
    "max_priority_fee_per_gas": "tip priority_fee max_priority_fee",
    "msg": "message message_hex msg_hash message_hash",
    "name": "key_name user_name",
    "new_threshold": "threshold",
    "num_parties": "parties number_of_parties",
    "old_threshold": "previous_threshold current_threshold",
    "parameters": "params arguments args",
    "policies": "policy policy_ids",
    "policy_id": "policy policy_uuid policy_name default_policy default_policy_id",
    "prehashed": "prehash hashed is_hashed is_hash is_digest already_hashed skip_hash no_hash",
    "private_key": "priv_key secret_key",
    "pubkey": "public_key",
    "public_key": "pubkey expected_pubkey",
    "relay_address": "relay relay_url relay_addr relay_host",
    "room_uuid": "room room_id",
    "rule_id": "rule",
    "rules": "rule_ids rule_id rules_ids rule_uuids rule_list rule_names",
    "scope": "scopes read_only permissions",
    "sign_requests": "requests",
    "signers": "signer peers peer signer_names cosigners",
    "statement_hash": "statement statement_digest hash",
    "subject": "subject_id key_id",
    "tweak": "taproot_tweak tap_tweak bip341_tweak tweak_hex merkle_root taproot_merkle_root taproot",
    "url": "uri endpoint webhook_url callback_url",
    "user_id": "user user_uuid",
}

# Fields that hold the caller's own data. Their content is never taken for a field at the wrong level.
FREE_FORM = frozenset({"metadata", "meta", "annotations", "labels", "tags", "context", "trace", "comment"})
# A name that begins or ends with one of these words is the caller's own too, whatever its other words are.
OWN_FIRST_WORDS = frozenset({"trace", "span", "request", "correlation", "idempotency", "client"})
OWN_LAST_WORDS = FREE_FORM | {"comments", "note", "notes", "memo", "description", "reason", "version"}

# Optional fields whose omission selects more or protects less. In these, null is refused instead of read as omitted,
# because it may be a program's empty list or a value that it failed to look up. Without `room_uuid`, a vertex
# signs through its peers, whose programs are not asked.
WIDE_IF_OMITTED = frozenset(
    {"callers", "digits", "events", "expires_in", "key_ids", "parameters", "policy_id", "room_uuid", "rules", "user_id"}
)

# Fields without which a call has less protection, uses another key, or shuts out peers. Their names and synonyms are
# also found among further words, as in `ttl_seconds`. So are the words given here.
PROTECTING: dict[str, str] = {
    "callers": "",
    "callers_sign_anything": "anything waive",
    "chain_ids": "",
    "derivation_path": "child bip32 bip44 address_index account_index key_index",
    "dry_run": "",
    "expected_pubkey": "",
    "expires_in": "validity valid_until duration max_age",
    "max_fee": "",
    "max_value": "",
    "max_value_per_day": "",
    "policies": "",
    "policy_id": "policies",
    "prehashed": "",
    "recipients": "",
    "rules": "ruleset",
    "scope": "",
    "signers": "",
    "tweak": "",
}
