"""The environment variables of a vertex, each with its kind and its default.

`make reference` writes docs/reference/settings.md from them, and from the comments that begin with `##` and `#:`.
"""

from vertex_input import timeouts, values
from vertex_input.errors import InputError
from vertex_input.values import switch

from server.settings import addresses
from server.settings.environment import LITERAL, Setting, one_line, optional
from server.settings.kinds import (
    DAY,
    Choice,
    Duration,
    Seconds,
    Secret,
    Size,
    Whole,
    authority_file,
    certificate_file,
    hex_key,
    key_command,
    path,
)
from vertex import back_ends, chain_settings, mail_settings, siem_settings
from vertex.rates import Rate, rate

MIN_SECRET = 32  # minimum length of a secret, in characters
# The operators' groups that an OpenID provider can grant.
PROVIDED_GROUPS = ("viewer", "operator", "approver", "auditor")
LONGEST_PEER_TIMEOUT = 10  # seconds that a request may wait at the relay

_TOKEN = optional(Secret(MIN_SECRET), secret=True)
_CREDENTIAL = optional(one_line, secret=True)
_RESHARE_TIME = Seconds(most_days=3_650)  # the protocol and the database keep these times in 31 bits
_BACKUPS = Choice(("off", "encrypted", "plaintext"), dict.fromkeys((*values.OFF, "none", "disabled"), "off"))
_BITCOIN_NETWORKS = Choice(
    ("main", "test", "signet", "regtest"),
    {"mainnet": "main"} | dict.fromkeys(("testnet", "testnet3", "testnet4"), "test"),
)
_LEVELS = Choice(
    ("DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL"), {"warn": "WARNING", "fatal": "CRITICAL", "notset": "NOTSET"}
)


def group_pairs(text: str) -> list[str]:
    """Return the entries `provider's group=operators' group` of a list. The group `none` grants nothing."""
    groups: dict[str, str] = {}
    for number, entry in enumerate(values.phrases(text), 1):
        theirs, sign, ours = map(values.unquoted, entry.partition("="))
        if not (theirs and sign and ours.lower() in (*PROVIDED_GROUPS, "none", "")):
            raise InputError(f"needs group={'|'.join(PROVIDED_GROUPS)}|none in entry {number}")
        if groups.setdefault(theirs, ours.lower()) != ours.lower():
            raise InputError(f"maps the same provider group a second time in entry {number}: keep only one")
    return [f"{theirs}={ours}" for theirs, ours in groups.items()]


def peer_timeout(text: str) -> float:
    """Return a time in seconds that fits into one request to the relay."""
    if (seconds := Duration()(text)) > LONGEST_PEER_TIMEOUT:
        raise InputError(f"must be at most {LONGEST_PEER_TIMEOUT} seconds")
    return seconds


SETTINGS = {
    ## Basics
    #: `postgresql://user:password@host:port/database`, with libpq's options, such as `?sslmode=verify-full`. If it
    #: lists several hosts (`one:5432,two:5432`), the writable one is used.
    "DATABASE_URL": Setting(back_ends.database, secret=True),
    #: `redis://:password@host:port/0`, `rediss://…`, `unix:///path?db=0` or `redis+socket://…`. TLS certificates are
    #: verified, and `?ssl_ca_certs=FILE` sets a private CA.
    "REDIS_URL": Setting(addresses.redis_url, secret=True),
    #: Django's secret key, which also encrypts webhook secrets.
    "VERTEX_SECRET_KEY": Setting(Secret(MIN_SECRET), secret=True, binds=True),
    #: The vertex's name, which may contain letters, digits, spaces, `_`, `.` and `-`. Vertices that share a Redis or a
    #: key need different names. **Never change it**, because shares are encrypted with it.
    "VERTEX_NAME": Setting(one_line, "vertex", binds=True),
    #: The database role that the vertex's processes use.
    "VERTEX_APP_ROLE": Setting(one_line, "vertex_app", empty=""),
    #: The size of each process's database connection pool. 0 disables pooling. Automatic backups need at least 3.
    "VERTEX_DB_POOL": Setting(Whole(0, 10_000), 8),
    #: The minimum log level.
    "VERTEX_LOG_LEVEL": Setting(_LEVELS, "INFO"),
    #: The folder of the console's static files, if it is not `staticfiles`.
    "VERTEX_STATIC_ROOT": optional(path),
    #: Settings whose values are taken literally, including any surrounding quotes or spaces.
    LITERAL: optional(values.items, []),
    #: Allows plain http, also for outgoing calls, and turns off secure cookies and HSTS. Never use it in production.
    "VERTEX_INSECURE_HTTP": optional(switch, False),
    #: Django's debug mode. Never use it in production.
    "VERTEX_DEBUG": optional(switch, False),
    ## Network
    #: The URL at which clients reach this vertex, without a path. The console accepts forms only from this origin.
    "VERTEX_PUBLIC_URL": optional(addresses.public_url),
    #: The accepted `Host` headers. The patterns `.example` and `*` are supported, and ports are ignored.
    "VERTEX_ALLOWED_HOSTS": Setting(addresses.host_patterns, ["127.0.0.1", "localhost"], empty=[]),
    #: The number of your proxies that append to `X-Forwarded-For`. If it is too low, all callers count as one address.
    #: If it is too high, they can forge theirs.
    "VERTEX_PROXIES": Setting(Whole(0, 100), 0),
    #: A PEM file with the proxy's certificate, whose expiry `/metrics` reports. Only `web` needs it.
    "VERTEX_CERTIFICATE": optional(authority_file),
    #: The URL of the default relay. `http://` is only for loopback.
    "VERTEX_RELAY_URL": Setting(addresses.http_url, "http://127.0.0.1:8900"),
    #: The host `relay` is a container of this installation, so `VERTEX_RELAY_URL` may reach it with `http://`.
    #: `vertex init update` sets this for an installation that has kept the first release's relay.
    "VERTEX_BUNDLED_RELAY": optional(switch, False),
    #: This vertex's API key at the default relay.
    "VERTEX_RELAY_API_KEY": _CREDENTIAL,
    #: Additional relays and this vertex's API key for each, as `host[:port]=key,…`. They use the same URL scheme as the
    #: default relay. The vertex fails over to them, and a request can select one.
    "VERTEX_RELAY_ALLOWED": optional(addresses.keys_by_host, {}, secret=True),
    #: A PEM file with relay certificates or their CA certificates. Certificates after a `# relay HOST[:PORT]` line
    #: apply only to that relay, and those before the first such line only to the default relay. The standard CAs
    #: are also trusted, unless `SSL_CERT_FILE` replaces them. `SSL_CERT_DIR` is ignored. On Python 3.13 and later, a CA
    #: certificate needs the `keyUsage` extension.
    "VERTEX_RELAY_CA": optional(certificate_file),
    #: Hosts allowed to receive webhooks and chat messages.
    "VERTEX_WEBHOOK_HOSTS": optional(addresses.hosts, []),
    #: Hosts allowed as rule servers.
    "VERTEX_RULE_HOSTS": optional(addresses.hosts, []),
    #: A PEM file with additional CA certificates for webhooks, chat, rule servers, mail, Ethereum nodes, the SIEM and
    #: the OpenID provider. With containers, put them in `secrets/private_ca` and set this to `/run/secrets/private_ca`.
    "VERTEX_PRIVATE_CA": optional(authority_file),
    #: Each chain's node, as `1=https://…, 8453=https://…`, for `web` and workers. A URL may contain a secret, and is
    #: never shown. `http://` is only for loopback.
    "VERTEX_ETHEREUM_NODES": optional(chain_settings.nodes_by_chain, {}, secret=True),
    #: The maximum fee when the node chooses the gas limit or price, in the chain's coin, `gwei` or `wei`. A fee set by
    #: the caller is limited to this amount or one coin, whichever is higher. It is also the `max_fee` of a stored
    #: or received `ethereum` rule that has none.
    "VERTEX_ETHEREUM_MAX_FEE": optional(chain_settings.fee, chain_settings.COIN // 20),
    #: The Bitcoin network for which addresses and extended keys are encoded.
    "VERTEX_BITCOIN_NETWORK": optional(_BITCOIN_NETWORKS, "main"),
    #: The address to which `listen` posts all events. `http://` is only for loopback. See
    #: docs/reference/event-log.md#siem.
    "VERTEX_SIEM_URL": optional(chain_settings.secret_url, secret=True),
    #: Secret headers for the SIEM, one `Name: value` per line.
    "VERTEX_SIEM_HEADER": optional(siem_settings.http_headers, {}, secret=True),
    #: The SMTP server through which workers send mail. See docs/reference/settings.md#mail.
    "VERTEX_MAIL_URL": optional(mail_settings.mail_url, secret=True),
    #: Includes amounts and addresses in mail and chat messages.
    "VERTEX_MESSAGE_DETAILS": optional(switch, False),
    ## Rights and sign-in
    #: A token for automation, with limited permissions. See docs/run/console.md.
    "VERTEX_ADMIN_TOKEN": _TOKEN,
    #: A token that reads only `/metrics`. It must differ from the admin token.
    "VERTEX_METRICS_TOKEN": _TOKEN,
    #: Requires two operators for risky actions.
    "VERTEX_TWO_PERSON": Setting(switch, True),
    #: Allows exporting full private keys.
    "VERTEX_EXPORT": optional(switch, False),
    #: Whether individual shares can be backed up, and in which form.
    "VERTEX_BACKUP": optional(_BACKUPS, "off"),
    #: The X25519 public key used to encrypt share backups.
    "VERTEX_BACKUP_PUBLIC_KEY": optional(hex_key),
    #: The directory in which workers keep an encrypted backup of every share. Set it for all processes.
    "VERTEX_BACKUP_DIRECTORY": optional(path),
    #: Declares that no snapshot or other copy of that directory exists or will be made. Without it, ledgers and
    #: reports say that deleted backups may survive.
    "VERTEX_BACKUP_DIRECTORY_UNCOPIED": optional(switch, False),
    #: Requires operators to have a passkey to make decisions.
    "VERTEX_PASSKEYS": Setting(switch, False),
    #: When off, only members of the `emergency` group can sign in without the OpenID provider.
    "VERTEX_PASSWORDS": Setting(switch, True),
    #: The OpenID provider's issuer URL.
    "VERTEX_OIDC_URL": optional(addresses.http_url),
    #: The OpenID client ID.
    "VERTEX_OIDC_CLIENT": optional(one_line),
    #: The OpenID client secret.
    "VERTEX_OIDC_SECRET": _CREDENTIAL,
    #: The scopes to request. Some providers need an extra scope to return groups.
    "VERTEX_OIDC_SCOPE": optional(one_line, "openid profile"),
    #: The claim with an operator's name.
    "VERTEX_OIDC_NAME": optional(one_line, "preferred_username"),
    #: The claim with an operator's groups.
    "VERTEX_OIDC_GROUPS_CLAIM": optional(one_line, "groups"),
    #: Maps the provider's groups to operator groups, as in `crypto-leads=approver,…`. Groups with the same name need no
    #: entry, and `approver=none` ignores a group.
    "VERTEX_OIDC_GROUPS": optional(group_pairs, []),
    ## Keystore
    #: The keystore backend. Only workers need the settings in this section.
    "VERTEX_KEYSTORE_KIND": Setting(Choice(("files", "pkcs11", "vault")), "files"),
    #: The directory of the keystore, or of an HSM's journal.
    "VERTEX_KEYSTORE": optional(path, binds=True),
    #: The key that encrypts the journal and the keystore's files.
    "VERTEX_MASTER_KEY": optional(hex_key, secret=True),
    #: A second master key, used for decryption during a key rotation.
    "VERTEX_MASTER_KEY_OTHER": optional(hex_key, secret=True),
    #: A program that prints the master key, instead of `VERTEX_MASTER_KEY`. It has no shell, and 30 seconds.
    "VERTEX_MASTER_KEY_COMMAND": optional(key_command),
    #: The same for `VERTEX_MASTER_KEY_OTHER`.
    "VERTEX_MASTER_KEY_OTHER_COMMAND": optional(key_command),
    #: Declares that no snapshot, backup or other copy of the keystore exists or will be made. Without it, ledgers and
    #: reports say that erased shares may survive in such copies.
    "VERTEX_KEYSTORE_UNCOPIED": optional(switch, False),
    #: The minimum interval between worker restarts, which clear erased shares from memory.
    "VERTEX_REPLACE_WORKERS_EVERY": Setting(Duration(), 300.0),
    #: Experimental: the TPM for the keystore's root key, such as `device:/dev/tpmrm0`. It is used only after
    #: `vertex keystore_tpm on`.
    "VERTEX_TPM": optional(one_line),
    #: Declares that no snapshot or clone includes the TPM's state. Without it, erased shares are not recorded as safe
    #: from snapshots.
    "VERTEX_TPM_UNCOPIED": optional(switch, False),
    #: The minimum interval between root key rotations. Each rotation writes to the TPM twice. Below `3min`, power
    #: cuts are riskier.
    "VERTEX_ROTATE_ROOT_KEY_EVERY": Setting(Duration(), 3600.0),
    #: The path to the HSM vendor's PKCS#11 library.
    "VERTEX_PKCS11_MODULE": optional(path),
    #: The label of the HSM's token.
    "VERTEX_PKCS11_TOKEN": optional(one_line),
    #: The HSM user PIN.
    "VERTEX_PKCS11_PIN": optional(one_line, secret=True, exact=True),  # a token locks after a few wrong PINs
    #: Accepts an HSM that lets its user change a key's attributes.
    "VERTEX_PKCS11_MODIFIABLE": optional(switch, False),
    #: The address of Vault's active server.
    "VERTEX_VAULT_URL": optional(addresses.http_url),
    #: A periodic token for Vault, unless you use an AppRole.
    "VERTEX_VAULT_TOKEN": _CREDENTIAL,
    #: The AppRole's role id.
    "VERTEX_VAULT_ROLE_ID": _CREDENTIAL,
    #: The AppRole's secret id.
    "VERTEX_VAULT_SECRET_ID": _CREDENTIAL,
    #: The namespace in Vault.
    "VERTEX_VAULT_NAMESPACE": optional(one_line),
    #: A PEM file with Vault's CA certificate.
    "VERTEX_VAULT_CA": optional(path),
    #: The timeout for requests to Vault.
    "VERTEX_VAULT_TIMEOUT": Setting(Duration(), 5.0),
    #: The mount path of the Transit secrets engine.
    "VERTEX_VAULT_TRANSIT": optional(one_line, "transit"),
    #: The mount path of the KV secrets engine that stores the journal.
    "VERTEX_VAULT_KV": optional(one_line, "secret"),
    # The keystore accepts no prefix with quotes or white space, so their removal can't change one that is in use.
    #: The prefix for this vertex's names in Vault, using lower-case letters, digits and hyphens. Defaults to the
    #: vertex's name.
    "VERTEX_VAULT_PREFIX": optional(one_line),
    ## Times
    #: The timeout for synchronous requests.
    "VERTEX_SYNC_TIMEOUT": Setting(Duration(), timeouts.SYNC_TIMEOUT),
    #: The timeout for asynchronous requests.
    "VERTEX_ASYNC_TIMEOUT": Setting(Duration(), float(DAY)),
    #: How long to wait for a peer before treating it as unresponsive. At most 10 s.
    "VERTEX_PEER_TIMEOUT": Setting(peer_timeout, 2.0),
    #: The timeout for a rule server's complete response.
    "VERTEX_RULE_TIMEOUT": Setting(Duration(), 5.0),
    #: How often `listen` looks for interrupted work, and workers record the latest event in the journal.
    "VERTEX_SWEEP": Setting(Duration(), 2.0),
    #: The time after which another worker takes over from a dead one. If a worker is alive but makes no progress with
    #: a key generation or reshare, it takes up to four times as long.
    "VERTEX_LEASE": Setting(Duration(), 15.0),
    #: How long a reshare waits for all new shares, from its first round. Then the vertex votes to abort.
    "VERTEX_STORE_BY": Setting(_RESHARE_TIME, 120),
    #: How long a reshare waits for this vertex's operators, from its first round. Then the vertex votes to abort.
    "VERTEX_VOTE_BY": Setting(_RESHARE_TIME, 7 * DAY),
    #: How long a committed reshare may take to complete before an alarm is raised.
    "VERTEX_COMPLETE_BY": Setting(Seconds(), 60),
    #: How long the last old share may remain after a reshare completes before an alarm is raised.
    "VERTEX_CLEAN_BY": Setting(Seconds(), DAY),
    #: How long an approval or rejection stays valid.
    "VERTEX_APPROVAL_LIFE": Setting(Seconds(), 3_600),
    #: How long a finished operation and its `Idempotency-Key` are kept.
    "VERTEX_OPERATION_LIFE": Setting(Seconds(), 30 * DAY),
    #: How long a finished webhook delivery is kept.
    "VERTEX_DELIVERY_LIFE": Setting(Seconds(), 30 * DAY),
    #: How long a key without a share, and its `keygen_id`, are kept.
    "VERTEX_UNUSED_KEY_LIFE": Setting(Seconds(), 90 * DAY),
    ## Limits
    #: The maximum number of holders of a key. The protocols allow at most 32.
    "VERTEX_MAX_PARTIES": Setting(Whole(2, 10_000), 32),
    #: The maximum depth of a derivation path. Values above 32 are treated as 32.
    "VERTEX_MAX_PATH_DEPTH": Setting(Whole(0, 255), 16),
    #: The maximum size of a request body.
    "VERTEX_MAX_BODY": Setting(Size(1_024), 2 << 20),
    #: The maximum number of waiting requests per `web` process. See docs/run/availability.md#overload.
    "VERTEX_MAX_WAITERS": Setting(Whole(), 192),
    #: The maximum number of keys without a share, per user. Approved moves through one vertex may exceed it.
    "VERTEX_MAX_UNUSED_KEYS": Setting(Whole(), 1_000),
    #: How many keys are processed at once, across all moves and recovery kit requests that this vertex coordinates. See
    #: docs/use/quorum-changes.md#large-requests.
    "VERTEX_MOVE_CONCURRENCY": Setting(Whole(1, 1_000), 10),
    #: The maximum number of requests in a `batch-sign`, or 0 to disable batches. Within one room, the number of
    #: requests multiplied by the number of other signers can't exceed 200.
    "VERTEX_MAX_BATCH": Setting(Whole(0), 200),
    #: The rate limit per token (both burst and average), across all `web` processes. The admin token is exempt. Rate
    #: limits are not enforced while Redis takes more than 0.25 s to respond.
    "VERTEX_RATE": Setting(rate, Rate(6_000, 60), empty=None),
    #: The rate limit for unknown tokens per IP address (per /64 for IPv6). Further attempts get 429, but valid tokens
    #: still work.
    "VERTEX_GUESS_RATE": Setting(rate, Rate(30, 60)),
    #: The rate limit for wrong passwords per operator. Known browsers are counted separately, so an attacker can't
    #: lock an operator out.
    "VERTEX_PASSWORD_RATE": Setting(rate, Rate(20, 3_600)),
}

# Settings that have no effect any more, but that `vertex init`, the chart or an operator may have written. They only
# cause a warning. The chart's values.schema.json must accept them too.
RETIRED = ("VERTEX_CORRECTED_ONLY", "VERTEX_WORKERS_UPGRADED")
