"""The environment variables of a vertex, each with its kind and its default. docs/settings.md describes them."""

from vertex import back_ends, chain_settings, mail_settings, siem_settings
from vertex.rates import Rate, rate
from vertex_input import addresses, values
from vertex_input.environment import LITERAL, Setting, one_line, optional
from vertex_input.errors import InputError
from vertex_input.kinds import (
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
    path,
)
from vertex_input.values import switch

MIN_SECRET = 32  # minimum length of a secret, in characters
# The operators' groups that an OpenID provider can grant.
PROVIDED_GROUPS = ("viewer", "operator", "approver", "auditor")

_LONGEST_WAIT = 10  # seconds that a request may wait at the relay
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
            raise InputError(f"names a group of the provider a second time in entry {number}: keep one")
    return [f"{theirs}={ours}" for theirs, ours in groups.items()]


def peer_timeout(text: str) -> float:
    """Return a time in seconds that fits into one request to the relay."""
    if (seconds := Duration()(text)) > _LONGEST_WAIT:
        raise InputError(f"must be at most {_LONGEST_WAIT} seconds")
    return seconds


SETTINGS = {
    LITERAL: optional(values.items, []),
    # Identity and keystore
    "VERTEX_NAME": Setting(one_line, "vertex", binds=True),
    "VERTEX_SECRET_KEY": Setting(Secret(MIN_SECRET), secret=True, binds=True),
    "VERTEX_PUBLIC_URL": optional(addresses.public_url),
    "VERTEX_ALLOWED_HOSTS": Setting(addresses.host_patterns, ["127.0.0.1", "localhost"], empty=[]),
    "VERTEX_KEYSTORE": optional(path, binds=True),
    "VERTEX_MASTER_KEY": optional(hex_key, secret=True),
    "VERTEX_MASTER_KEY_OTHER": optional(hex_key, secret=True),
    "VERTEX_KEYSTORE_KIND": Setting(Choice(("files", "pkcs11", "vault")), "files"),
    "VERTEX_KEYSTORE_UNCOPIED": optional(switch, False),
    "VERTEX_PKCS11_MODULE": optional(path),
    "VERTEX_PKCS11_MODIFIABLE": optional(switch, False),
    "VERTEX_PKCS11_TOKEN": optional(one_line),
    "VERTEX_PKCS11_PIN": optional(one_line, secret=True, exact=True),  # a token locks after a few wrong PINs
    "VERTEX_VAULT_URL": optional(addresses.http_url),
    "VERTEX_VAULT_TOKEN": _CREDENTIAL,
    "VERTEX_VAULT_ROLE_ID": _CREDENTIAL,
    "VERTEX_VAULT_SECRET_ID": _CREDENTIAL,
    "VERTEX_VAULT_NAMESPACE": optional(one_line),
    "VERTEX_VAULT_CA": optional(path),
    "VERTEX_VAULT_TIMEOUT": Setting(Duration(), 5.0),
    "VERTEX_VAULT_TRANSIT": optional(one_line, "transit"),
    "VERTEX_VAULT_KV": optional(one_line, "secret"),
    # The keystore accepts no prefix with quotes or white space, so their removal can't change one that is in use.
    "VERTEX_VAULT_PREFIX": optional(one_line),
    "VERTEX_ADMIN_TOKEN": _TOKEN,
    "VERTEX_METRICS_TOKEN": _TOKEN,
    "VERTEX_CERTIFICATE": optional(authority_file),
    # Relay
    "VERTEX_RELAY_URL": Setting(addresses.http_url, "http://127.0.0.1:8900"),
    "VERTEX_RELAY_API_KEY": _CREDENTIAL,
    "VERTEX_RELAY_CA": optional(certificate_file),
    "VERTEX_RELAY_ALLOWED": optional(addresses.keys_by_host, {}, secret=True),
    "VERTEX_PEER_TIMEOUT": Setting(peer_timeout, 2.0),
    # Rules and limits
    "VERTEX_CORRECTED_ONLY": Setting(switch, False),
    "VERTEX_TWO_PERSON": Setting(switch, True),
    "VERTEX_EXPORT": optional(switch, False),
    "VERTEX_MAX_PARTIES": Setting(Whole(2, 10_000), 32),
    "VERTEX_MAX_PATH_DEPTH": Setting(Whole(0, 255), 16),
    "VERTEX_MAX_BATCH": Setting(Whole(0), 200),
    "VERTEX_MAX_BODY": Setting(Size(1_024), 2 << 20),
    "VERTEX_SYNC_TIMEOUT": Setting(Duration(), 60.0),
    "VERTEX_ASYNC_TIMEOUT": Setting(Duration(), float(DAY)),
    "VERTEX_MAX_WAITERS": Setting(Whole(), 192),
    "VERTEX_RATE": Setting(rate, Rate(6_000, 60), empty=None),
    "VERTEX_GUESS_RATE": Setting(rate, Rate(30, 60)),
    "VERTEX_PASSWORD_RATE": Setting(rate, Rate(20, 3_600)),
    "VERTEX_PROXIES": Setting(Whole(0, 100), 0),
    "VERTEX_WEBHOOK_HOSTS": optional(addresses.hosts, []),
    "VERTEX_RULE_HOSTS": optional(addresses.hosts, []),
    "VERTEX_PRIVATE_CA": optional(authority_file),
    "VERTEX_SWEEP": Setting(Duration(), 2.0),
    "VERTEX_LEASE": Setting(Duration(), 15.0),
    "VERTEX_MAX_UNUSED_KEYS": Setting(Whole(), 1_000),
    "VERTEX_UNUSED_KEY_LIFE": Setting(Seconds(), 90 * DAY),
    "VERTEX_RULE_TIMEOUT": Setting(Duration(), 5.0),
    "VERTEX_APPROVAL_LIFE": Setting(Seconds(), 3_600),
    "VERTEX_OPERATION_LIFE": Setting(Seconds(), 30 * DAY),
    "VERTEX_DELIVERY_LIFE": Setting(Seconds(), 30 * DAY),
    "VERTEX_STORE_BY": Setting(_RESHARE_TIME, 120),
    "VERTEX_VOTE_BY": Setting(_RESHARE_TIME, 7 * DAY),
    "VERTEX_COMPLETE_BY": Setting(Seconds(), 60),
    "VERTEX_CLEAN_BY": Setting(Seconds(), DAY),
    "VERTEX_BACKUP": optional(_BACKUPS, "off"),
    "VERTEX_BACKUP_PUBLIC_KEY": optional(hex_key),
    # Wallets
    "VERTEX_ETHEREUM_NODES": optional(chain_settings.nodes_by_chain, {}, secret=True),
    "VERTEX_ETHEREUM_MAX_FEE": optional(chain_settings.fee, chain_settings.COIN // 20),
    "VERTEX_BITCOIN_NETWORK": optional(_BITCOIN_NETWORKS, "main"),
    # SIEM
    "VERTEX_SIEM_URL": optional(chain_settings.secret_url, secret=True),
    "VERTEX_SIEM_HEADER": optional(siem_settings.http_headers, {}, secret=True),
    # Messages
    "VERTEX_MAIL_URL": optional(mail_settings.mail_url, secret=True),
    "VERTEX_MESSAGE_DETAILS": optional(switch, False),
    # Operators
    "VERTEX_PASSWORDS": Setting(switch, True),
    "VERTEX_PASSKEYS": Setting(switch, False),
    "VERTEX_OIDC_URL": optional(addresses.http_url),
    "VERTEX_OIDC_CLIENT": optional(one_line),
    "VERTEX_OIDC_SECRET": _CREDENTIAL,
    "VERTEX_OIDC_SCOPE": optional(one_line, "openid profile"),
    "VERTEX_OIDC_NAME": optional(one_line, "preferred_username"),
    "VERTEX_OIDC_GROUPS_CLAIM": optional(one_line, "groups"),
    "VERTEX_OIDC_GROUPS": optional(group_pairs, []),
    # Back ends and the process
    "DATABASE_URL": Setting(back_ends.database, secret=True),
    "REDIS_URL": Setting(addresses.redis_url, secret=True),
    "VERTEX_DB_POOL": Setting(Whole(0, 10_000), 8),
    "VERTEX_APP_ROLE": Setting(one_line, "vertex_app", empty=""),
    "VERTEX_DEBUG": optional(switch, False),
    "VERTEX_INSECURE_HTTP": optional(switch, False),
    "VERTEX_STATIC_ROOT": optional(path),
    "VERTEX_LOG_LEVEL": Setting(_LEVELS, "INFO"),
}
