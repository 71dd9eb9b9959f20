"""Field descriptions that several serializers share in the OpenAPI document."""

from vertex.openapi import with_values

NEXT = "Path and query of the next page, or null on the last page."
PAGE = "The items on this page."
KEY_ID = "ID of the share at this vertex. Each reshare creates a share with a new ID."
KEYGEN_ID = "Public ID of the party, by which the other holders of the key know it."
OWNER = "ID of the API user that owns the key."
PUBLIC_KEY = "The public key in hex: 33 bytes (compressed) for ECDSA, and 32 bytes for Ed25519 and BIP340."
SCHEME = "The key's signature scheme."
GID = "ID of the generation of shares, which is the same at all holders."
RID = "ID of the reshare, which is the same at all vertices."
THRESHOLD = "Number of parties needed to sign."
NEW_THRESHOLD = "Number of parties of the new quorum needed to sign."
REASON = "Why you are doing this. It is recorded in the audit log."
STATEMENT_HASH = "Hash of the facts to approve. Send it as `statement_hash` with your approval."
SEEN_HASH = (
    "Hash of the facts that you reviewed. An approval fails if they have changed since. Required for "
    "approvals when `VERTEX_TWO_PERSON` is on."
)
PROPOSED_BY = "The operator who gave the first approval, or null if nobody has."
EXPORTS_DESTROYED = (
    "Set to true to declare that all backups and exports of the old shares are destroyed. Required to "
    "confirm the deletion of a share that has any, and for a `backups_destroyed` decision. Normally omit it when "
    "approving a move: you are asked again once the new shares are stored."
)
ACCEPT_KIT_RISK = (
    "Set to true to approve a move or a recovery kit even though former parties alone, or too few "
    "companies, could open the kit."
)
ONCE = "It is shown only once: a retry with the same `Idempotency-Key` omits it."
EXTRA_DATA = "Your own data in hex, which is passed to rule servers. It is not signed."
PATH = "Non-hardened path of a child key, such as `[0, 1]` or `m/0/1`."
TWEAK = (
    "Taproot tweak: the script tree's Merkle root in hex (32 bytes), or an empty string for an output "
    "without scripts (BIP86). If omitted, the key is not tweaked."
)
ROOM_SIZE = "Number of parties that join the room. If given, the room is created when it doesn't exist yet."
RELAY = "URL of the room's relay, if it is not this vertex's default. It must be in `VERTEX_RELAY_ALLOWED`."
EXPIRES_IN = "Lifetime of the API key in seconds."
CONFIRMS_DELETION = "Whether a reshare may delete old shares without an operator's confirmation."
CONFIRMS_REFRESH = "Whether a refresh, but no other reshare, may delete old shares without an operator's confirmation."
ALLOWS = (
    "Actions to permit although they give the key to someone who could bypass the signing rules. Exports "
    "and backups still need operators' approval."
)
CALLERS = (
    "Names of the peers that may request signatures. This requires a rule that checks messages, or "
    "`callers_sign_anything`."
)
SIGN_ANYTHING = "Whether `callers` may request signatures even though no rule checks the message."
CONFIRM_ANYTHING = (
    "Set to true to acknowledge that the policy has `callers_sign_anything`. Required for such a policy if "
    "two operators must approve."
)
REFRESH_DAYS = "Days between automatic refreshes of the policy's keys, or null for no schedule."
CUSTODIAN_OWNER = (
    "Name of the vertex whose company holds the custodian's private key, or null for an outside custodian."
)
KEY_STATE = with_values(
    "State of the share. Requests that its state doesn't allow fail with the error shown. Public keys stay readable.",
    created="The key has not been generated yet (`key_operation_before_keygen`).",
    quarantined="Stored, but unusable until its key generation (`key_operation_before_keygen`) or reshare "
    "(`reshare_not_complete`) completes.",
    active="Can sign, refresh, reshare, export and be backed up.",
    retiring="A reshare is in progress. The share still signs, but other actions fail with `reshare_conflict`, "
    "unless operators allow a superseding reshare.",
    superseded="Replaced or exported, and not yet erased (`share_superseded`).",
    erased="Destroyed (`share_erased`).",
    parked="An unused new share, kept in case its reshare completed elsewhere (`reshare_not_complete`).",
    discarded="Destroyed without ever being active (`share_erased`).",
)
RESHARE_ROLE = (
    "Whether this vertex is in both quorums (`existing`), only the new one (`joining`) or only the old one "
    "(`departing`)."
)
RESHARE_STATE = with_values(
    "State of the reshare, as far as this vertex knows.",
    waiting="Not all parties have joined yet.",
    running="The parties are computing the new shares.",
    voting="Once all new shares are stored, the old holders vote on deleting theirs, which still sign.",
    committed="Enough old holders have confirmed, and are erasing their shares.",
    complete="Enough old shares are erased, and the new quorum can sign.",
    clean="All old holders have reported erasing their shares. The ledger may still list copies.",
    aborted="Too many old holders voted against it. It becomes `complete` only if other parties prove that it "
    "completed.",
    superseded="Another reshare of the same shares completed instead.",
    failed="The protocol never started, and nothing changed.",
)
