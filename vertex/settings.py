"""All settings of a vertex. `vertex.variables` has the kind and the default of each environment variable."""

import os
import warnings
from pathlib import Path
from urllib.parse import quote, urlsplit

from server.tuning import collect_rarely
from vertex import back_ends, dotenv, environment, logs, postgres
from vertex.rates import Rate
from vertex.version import VERSION

collect_rarely()  # before the apps are imported, which then takes less time

env = environment.load(os.environ)
# Settings whose quotes and white space are part of their values.
VERTEX_LITERAL: list[str] = env("VERTEX_LITERAL")

BASE_DIR = Path(__file__).resolve().parent.parent  # a checkout, or site-packages

# --- identity and keystore ----------------------------------------------------------------------------------------
VERTEX_NAME: str = env("VERTEX_NAME")
VERTEX_PUBLIC_URL: str = env("VERTEX_PUBLIC_URL")
VERTEX_KEYSTORE: str = env("VERTEX_KEYSTORE")
# Set the master key (32 bytes, hex) for workers only, because no other process opens the keystore.
VERTEX_MASTER_KEY: str = env("VERTEX_MASTER_KEY")
# A second master key during a rotation. It decrypts existing files, but encrypts no new ones.
VERTEX_MASTER_KEY_OTHER: str = env("VERTEX_MASTER_KEY_OTHER")
# Commands that print these two keys instead (keystore.master_keys).
VERTEX_MASTER_KEY_COMMAND: str = env("VERTEX_MASTER_KEY_COMMAND")
VERTEX_MASTER_KEY_OTHER_COMMAND: str = env("VERTEX_MASTER_KEY_OTHER_COMMAND")
VERTEX_KEYSTORE_KIND: str = env("VERTEX_KEYSTORE_KIND")
VERTEX_KEYSTORE_UNCOPIED: bool = env("VERTEX_KEYSTORE_UNCOPIED")
VERTEX_REPLACE_WORKERS_EVERY: float = env("VERTEX_REPLACE_WORKERS_EVERY")
VERTEX_TPM: str = env("VERTEX_TPM")
VERTEX_TPM_UNCOPIED: bool = env("VERTEX_TPM_UNCOPIED")
VERTEX_ROTATE_ROOT_KEY_EVERY: float = env("VERTEX_ROTATE_ROOT_KEY_EVERY")
VERTEX_PKCS11_MODULE: str = env("VERTEX_PKCS11_MODULE")
VERTEX_PKCS11_MODIFIABLE: bool = env("VERTEX_PKCS11_MODIFIABLE")
VERTEX_PKCS11_TOKEN: str = env("VERTEX_PKCS11_TOKEN")
VERTEX_PKCS11_PIN: str = env("VERTEX_PKCS11_PIN")
VERTEX_VAULT_URL: str = env("VERTEX_VAULT_URL")
VERTEX_VAULT_TOKEN: str = env("VERTEX_VAULT_TOKEN")
VERTEX_VAULT_ROLE_ID: str = env("VERTEX_VAULT_ROLE_ID")
VERTEX_VAULT_SECRET_ID: str = env("VERTEX_VAULT_SECRET_ID")
VERTEX_VAULT_NAMESPACE: str = env("VERTEX_VAULT_NAMESPACE")
VERTEX_VAULT_CA: str = env("VERTEX_VAULT_CA")
VERTEX_VAULT_TIMEOUT: float = env("VERTEX_VAULT_TIMEOUT")
VERTEX_VAULT_TRANSIT: str = env("VERTEX_VAULT_TRANSIT")
VERTEX_VAULT_KV: str = env("VERTEX_VAULT_KV")
VERTEX_VAULT_PREFIX: str = env("VERTEX_VAULT_PREFIX") or VERTEX_NAME
VERTEX_ADMIN_TOKEN: str = env("VERTEX_ADMIN_TOKEN")
# Token that can only read /metrics. The admin token and operators' tokens can read it too.
VERTEX_METRICS_TOKEN: str = env("VERTEX_METRICS_TOKEN")
# PEM file with the certificate that the proxy shows to callers. /metrics reports when it expires.
VERTEX_CERTIFICATE: str = env("VERTEX_CERTIFICATE")

# --- relay --------------------------------------------------------------------------------------------------------
VERTEX_RELAY_URL: str = env("VERTEX_RELAY_URL")
VERTEX_BUNDLED_RELAY: bool = env("VERTEX_BUNDLED_RELAY")
VERTEX_RELAY_API_KEY: str = env("VERTEX_RELAY_API_KEY")
# PEM file with certificate authorities that are trusted for relays, in addition to the usual ones.
VERTEX_RELAY_CA: str = env("VERTEX_RELAY_CA")
# Further relays that a request may name as `relay_address`, each with this vertex's API key there: host[:port]=key,…
VERTEX_RELAY_ALLOWED: dict[str, str] = env("VERTEX_RELAY_ALLOWED")
# Seconds after which a peer that doesn't answer counts as silent, so that other peers are asked to sign.
VERTEX_PEER_TIMEOUT: float = env("VERTEX_PEER_TIMEOUT")

# --- rules and limits ---------------------------------------------------------------------------------------------
VERTEX_TWO_PERSON: bool = env("VERTEX_TWO_PERSON")
# Allows the export of whole private keys. Two operators must approve each export.
VERTEX_EXPORT: bool = env("VERTEX_EXPORT")
VERTEX_MAX_PARTIES: int = env("VERTEX_MAX_PARTIES")
VERTEX_MAX_PATH_DEPTH: int = env("VERTEX_MAX_PATH_DEPTH")
# Maximum number of requests in one batch-sign.
VERTEX_MAX_BATCH: int = env("VERTEX_MAX_BATCH")
VERTEX_MAX_BODY: int = env("VERTEX_MAX_BODY")
# Seconds that a call waits for the other parties, and seconds that a call with `Prefer: respond-async` may take.
VERTEX_SYNC_TIMEOUT: float = env("VERTEX_SYNC_TIMEOUT")
VERTEX_ASYNC_TIMEOUT: float = env("VERTEX_ASYNC_TIMEOUT")
VERTEX_MAX_WAITERS: int = env("VERTEX_MAX_WAITERS")
# Limits on calls with one token, and on unknown tokens and sign-ins from one address (vertex.throttles).
VERTEX_RATE: Rate | None = env("VERTEX_RATE")
VERTEX_GUESS_RATE: Rate | None = env("VERTEX_GUESS_RATE")
# Limit on attempts to guess an operator's password.
VERTEX_PASSWORD_RATE: Rate | None = env("VERTEX_PASSWORD_RATE")
# Number of your own proxies in front of `web` that append to X-Forwarded-For.
VERTEX_PROXIES: int = env("VERTEX_PROXIES")
# Hosts (host[:port]) that webhooks may call. Empty: none.
VERTEX_WEBHOOK_HOSTS: list[str] = env("VERTEX_WEBHOOK_HOSTS")
# Hosts (host[:port]) of servers that a policy's rule may ask for approval. Empty: none.
VERTEX_RULE_HOSTS: list[str] = env("VERTEX_RULE_HOSTS")
# The URL of each chain's node, by the chain's id. The URLs are secrets.
VERTEX_ETHEREUM_NODES: dict[int, str] = env("VERTEX_ETHEREUM_NODES")
# The most that one transaction may cost if the node proposes its gas or its price, in wei.
VERTEX_ETHEREUM_MAX_FEE: int = env("VERTEX_ETHEREUM_MAX_FEE")
# The network whose form Bitcoin's addresses and extended keys have. A signature is the same on all networks.
VERTEX_BITCOIN_NETWORK: str = env("VERTEX_BITCOIN_NETWORK")
# The URL to which `listen` posts all events (empty: none), and further headers of these posts. Both are secrets.
VERTEX_SIEM_URL: str = env("VERTEX_SIEM_URL")
VERTEX_SIEM_HEADER: dict[str, str] = env("VERTEX_SIEM_HEADER")
# The SMTP server through which workers send mail (empty: none). The URL is a secret.
VERTEX_MAIL_URL: str = env("VERTEX_MAIL_URL")
# On: mail and chat messages about a signature have its amounts and addresses.
VERTEX_MESSAGE_DETAILS: bool = env("VERTEX_MESSAGE_DETAILS")
# PEM file with further certificate authorities for webhooks, mail, rule servers, nodes, SIEM and OpenID provider.
VERTEX_PRIVATE_CA: str = env("VERTEX_PRIVATE_CA")
VERTEX_SWEEP: float = env("VERTEX_SWEEP")
VERTEX_LEASE: float = env("VERTEX_LEASE")
# Maximum number of a user's keys that have no share yet, and seconds after which such a key is deleted.
VERTEX_MAX_UNUSED_KEYS: int = env("VERTEX_MAX_UNUSED_KEYS")
VERTEX_MOVE_CONCURRENCY: int = env("VERTEX_MOVE_CONCURRENCY")
VERTEX_UNUSED_KEY_LIFE: int = env("VERTEX_UNUSED_KEY_LIFE")
# Seconds that a rule server may take to answer.
VERTEX_RULE_TIMEOUT: float = env("VERTEX_RULE_TIMEOUT")
# Seconds for which operators' approval or rejection of an API call is valid.
VERTEX_APPROVAL_LIFE: int = env("VERTEX_APPROVAL_LIFE")
# Seconds after which a finished API call is deleted, with its answer and Idempotency-Key. Protocol sessions
# and operators' decisions are deleted after the same time.
VERTEX_OPERATION_LIFE: int = env("VERTEX_OPERATION_LIFE")
# Seconds after which a finished webhook delivery is deleted.
VERTEX_DELIVERY_LIFE: int = env("VERTEX_DELIVERY_LIFE")
VERTEX_STORE_BY: int = env("VERTEX_STORE_BY")
VERTEX_VOTE_BY: int = env("VERTEX_VOTE_BY")
# An alarm is raised if a reshare is not complete this many seconds after its commit.
VERTEX_COMPLETE_BY: int = env("VERTEX_COMPLETE_BY")
# An alarm is raised if an old share is not erased this many seconds after the reshare's completion.
VERTEX_CLEAN_BY: int = env("VERTEX_CLEAN_BY")

# Backups of single shares: off, encrypted (to the X25519 key below, 32 bytes in hex), or plaintext.
VERTEX_BACKUP: str = env("VERTEX_BACKUP")
VERTEX_BACKUP_DIRECTORY: str = env("VERTEX_BACKUP_DIRECTORY")
VERTEX_BACKUP_DIRECTORY_UNCOPIED: bool = env("VERTEX_BACKUP_DIRECTORY_UNCOPIED")
VERTEX_BACKUP_PUBLIC_KEY: str = env("VERTEX_BACKUP_PUBLIC_KEY")

# --- operators ----------------------------------------------------------------------------------------------------
# Off: operators sign in with the OpenID provider only. The emergency account keeps its password.
VERTEX_PASSWORDS: bool = env("VERTEX_PASSWORDS")
# On: operators need a passkey to decide.
VERTEX_PASSKEYS: bool = env("VERTEX_PASSKEYS")
# Issuer's URL of the OpenID provider. Empty: there is none.
VERTEX_OIDC_URL: str = env("VERTEX_OIDC_URL")
VERTEX_OIDC_CLIENT: str = env("VERTEX_OIDC_CLIENT")
VERTEX_OIDC_SECRET: str = env("VERTEX_OIDC_SECRET")
VERTEX_OIDC_SCOPE: str = env("VERTEX_OIDC_SCOPE")
# The OpenID provider's claim that contains the name for a new operator.
VERTEX_OIDC_NAME: str = env("VERTEX_OIDC_NAME")
# The OpenID provider's claim that lists an operator's groups.
VERTEX_OIDC_GROUPS_CLAIM: str = env("VERTEX_OIDC_GROUPS_CLAIM")
# The operators' group for each group of the OpenID provider: `provider's group=operators' group`. Groups with equal
# names need no pair.
VERTEX_OIDC_GROUPS: list[str] = env("VERTEX_OIDC_GROUPS")

# --- Django -------------------------------------------------------------------------------------------------------
DEBUG: bool = env("VERTEX_DEBUG")
SECRET_KEY: str = env("VERTEX_SECRET_KEY")
ALLOWED_HOSTS: list[str] = env("VERTEX_ALLOWED_HOSTS")
INSECURE_HTTP: bool = env("VERTEX_INSECURE_HTTP")
SESSION_COOKIE_SECURE = CSRF_COOKIE_SECURE = not INSECURE_HTTP
# The vertex's name, with the characters that the name of a cookie can have.
COOKIE_SUFFIX = quote(VERTEX_NAME, safe="!#$%&'*+^`|:")
SESSION_COOKIE_NAME = f"vertex_session_{COOKIE_SUFFIX}"
CSRF_COOKIE_NAME = f"vertex_csrf_{COOKIE_SUFFIX}"
SESSION_COOKIE_HTTPONLY = True
SESSION_ENGINE = "keys.accounts.sessions"
SESSION_COOKIE_AGE = 900  # seconds, for sessions in which nobody has signed in yet
# The console's public address, which Django can't derive behind a proxy that terminates TLS.
CSRF_TRUSTED_ORIGINS = ["{0.scheme}://{0.netloc}".format(urlsplit(VERTEX_PUBLIC_URL))] if VERTEX_PUBLIC_URL else []
# Only your own proxies may state that the caller used https. Without a proxy the caller could forge the header.
SECURE_PROXY_SSL_HEADER = ("HTTP_X_FORWARDED_PROTO", "https") if VERTEX_PROXIES else None
SESSION_COOKIE_SAMESITE = "Lax"
SECURE_CONTENT_TYPE_NOSNIFF = True
SECURE_REFERRER_POLICY = "same-origin"
X_FRAME_OPTIONS = "DENY"
# Browsers that have seen the console over https refuse http for a year. On localhost, that would hit other programs.
SECURE_HSTS_SECONDS = 0 if INSECURE_HTTP or urlsplit(VERTEX_PUBLIC_URL).hostname == "localhost" else 31_536_000
DATA_UPLOAD_MAX_MEMORY_SIZE = VERTEX_MAX_BODY
APPEND_SLASH = False
SILENCED_SYSTEM_CHECKS = [
    "security.W003",  # ConsoleCsrf is Django's CSRF middleware, but the check doesn't recognise subclasses
    "security.W005",  # HSTS for subdomains would affect hosts that don't belong to this vertex
    "security.W008",  # the proxy serves only HTTPS, and health probes reach `web` over plain HTTP
    "security.W021",  # HSTS preloading applies to a whole domain, so its owner must decide
]

INSTALLED_APPS = [
    "unfold",
    "django.contrib.admin.apps.SimpleAdminConfig",  # node.urls loads the console, so that workers never do
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.messages",
    "django.contrib.postgres",  # Django 6 requires it for PostgreSQL's fields and indexes
    "django.contrib.staticfiles",
    "rest_framework",
    "drf_spectacular",
    "drf_spectacular_sidecar",
    "audit",
    "keys",
    "reshare",
    "peers",
    "wallets",
    "node",
    "console",
]

MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "whitenoise.middleware.WhiteNoiseMiddleware",
    "vertex.middleware.ContractMiddleware",
    "vertex.middleware.ConsoleSessions",
    "vertex.middleware.HostMiddleware",
    "vertex.middleware.ConsoleCsrf",
    "vertex.middleware.ConsoleAuthentication",
    "keys.accounts.sessions.SessionMiddleware",
    "vertex.middleware.ConsoleMessages",
    "keys.safeguards.revocations.RevocationMiddleware",
    "console.toolkit.forms.middleware.FormMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
]

ROOT_URLCONF = "node.urls"
WSGI_APPLICATION = "vertex.wsgi.application"
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "DIRS": [BASE_DIR / "console" / "templates"],  # these replace templates of Django and Unfold
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
            ]
        },
    }
]

# --- back ends ----------------------------------------------------------------------------------------------------
DB_POOL: int = env("VERTEX_DB_POOL")
DATABASES = {"default": env("DATABASE_URL")}
DATABASES["default"].update(
    ENGINE="vertex.postgres",
    CONN_MAX_AGE=0,
    OPTIONS=postgres.options(DATABASES["default"].get("OPTIONS", {}), pool=DB_POOL),
)
# Database role of all processes except `migrate`, which grants this role its rights.
VERTEX_APP_ROLE: str = env("VERTEX_APP_ROLE")
REDIS_URL: str = env("REDIS_URL")
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

AUTH_USER_MODEL = "keys.Operator"
AUTH_PASSWORD_VALIDATORS = [
    {"NAME": "django.contrib.auth.password_validation.MinimumLengthValidator", "OPTIONS": {"min_length": 12}},
    {"NAME": "django.contrib.auth.password_validation.CommonPasswordValidator"},
]
LOGIN_URL = "/console/login/"
LOGIN_REDIRECT_URL = "/console/"

# --- Celery: no results and no retries, because a periodic sweep repeats lost work ---------------------------------
CELERY_BROKER_URL = back_ends.broker_url(REDIS_URL)
CELERY_BROKER_TRANSPORT = back_ends.broker_transport(REDIS_URL)
CELERY_IMPORTS = ["node.worker"]
CELERY_TASK_IGNORE_RESULT = True
CELERY_TASK_ACKS_LATE = False
CELERY_TASK_SERIALIZER = "json"
CELERY_ACCEPT_CONTENT = ["json"]
CELERY_TASK_DEFAULT_QUEUE = "life"
# A worker without -Q serves all of these.
CELERY_TASK_QUEUES = {
    name: {"exchange": name, "routing_key": name} for name in ("life", "protocol", "sign", "webhooks")
}
CELERY_BROKER_CONNECTION_RETRY_ON_STARTUP = True
CELERY_BROKER_CONNECTION_MAX_RETRIES = None
CELERY_BROKER_CHANNEL_ERROR_RETRY = True  # otherwise a worker ends when its Redis becomes a replica
CELERY_WORKER_CANCEL_LONG_RUNNING_TASKS_ON_CONNECTION_LOSS = True  # no effect without late acks, but False warns
CELERY_WORKER_CONSUMER = "vertex.celery:Consumer"
CELERY_WORKER_HIJACK_ROOT_LOGGER = False
CELERY_WORKER_ENABLE_REMOTE_CONTROL = False  # otherwise anyone with access to Redis could inspect and stop workers
CELERY_WORKER_SEND_TASK_EVENTS = False
# The prefix separates vertices that share a Redis server. Database numbers don't separate Redis channels.
CELERY_BROKER_TRANSPORT_OPTIONS = {
    "global_keyprefix": f"{VERTEX_NAME}:",
    "ack_emulation": False,  # Redis keeps no list of received tasks, so a failed write to it can't block a worker
    "socket_timeout": 3,
    "socket_connect_timeout": 2,
    "socket_keepalive": True,
    "health_check_interval": 5,  # seconds; a worker replaces a silent connection after at most two intervals
}

# --- API ----------------------------------------------------------------------------------------------------------
REST_FRAMEWORK = {
    "DEFAULT_AUTHENTICATION_CLASSES": ["keys.views.authentication.TokenAuthentication"],
    "DEFAULT_PERMISSION_CLASSES": ["vertex.auth.IsAuthenticated"],
    "DEFAULT_THROTTLE_CLASSES": ["vertex.throttles.TokenThrottle"],
    "DEFAULT_RENDERER_CLASSES": ["vertex.http.JSONRenderer"],
    "DEFAULT_PARSER_CLASSES": ["vertex.http.StrictJSONParser"],
    "DEFAULT_CONTENT_NEGOTIATION_CLASS": "vertex.http.OneRendererNegotiation",
    "DEFAULT_METADATA_CLASS": None,
    "EXCEPTION_HANDLER": "vertex.errors.exception_handler",
    "DEFAULT_SCHEMA_CLASS": "vertex.openapi_document.ContractSchema",
    "UNAUTHENTICATED_USER": None,
}
SPECTACULAR_SETTINGS = {
    "TITLE": "Vertex",
    "DESCRIPTION": "A self-hosted MPC node that can change its quorum safely.",
    "VERSION": VERSION,
    "OAS_VERSION": "3.1.0",
    "SERVE_INCLUDE_SCHEMA": False,
    "SWAGGER_UI_DIST": "SIDECAR",
    "SWAGGER_UI_FAVICON_HREF": "SIDECAR",
    # Keep Swagger UI from sending the document to a public validator.
    "SWAGGER_UI_SETTINGS": {"deepLinking": True, "validatorUrl": None},
    "COMPONENT_SPLIT_REQUEST": True,
    "ENUM_GENERATE_CHOICE_DESCRIPTION": False,
    "POSTPROCESSING_HOOKS": ["drf_spectacular.hooks.postprocess_schema_enums", "vertex.openapi_document.complete"],
    "WEBHOOKS": "node.openapi_webhooks.WEBHOOKS",
    "TAGS": [
        {"name": "ecdsa", "description": "Threshold ECDSA on secp256k1."},
        {"name": "ed25519", "description": "Threshold Ed25519 (FROST)."},
        {
            "name": "bip340",
            "description": "Threshold Schnorr signatures for Bitcoin (FROST), including taproot tweaks.",
        },
        {"name": "keys", "description": "Key states, public keys and key generation receipts."},
        {"name": "reshares", "description": "Quorum changes: progress, votes, decisions and receipts."},
        {"name": "wallets", "description": "Ethereum JSON-RPC, Bitcoin PSBTs, Vault Transit and payment history."},
        {"name": "peers", "description": "This vertex's card, and the vertices whose cards it has accepted."},
        {"name": "kits", "description": "Recovery kits and their custodians."},
        {"name": "rooms", "description": "Rooms, in which the parties of a protocol exchange messages."},
        {"name": "operations", "description": "Asynchronous requests."},
        {"name": "admin", "description": "API users and their keys, for admins."},
        {"name": "policies", "description": "Policy dry runs, approvals and the address book."},
        {"name": "decisions", "description": "Operator decisions, and the requests that need one."},
        {"name": "api-keys", "description": "A user's own API keys."},
        {"name": "audit", "description": "The event log and its signed head, for admins."},
        {"name": "webhooks", "description": "Endpoints that receive events, and their deliveries."},
        {"name": "health", "description": "Probes, metrics, version."},
        {"name": "schema", "description": "This document."},
    ],
    "ENUM_NAME_OVERRIDES": {
        "KeyState": "keys.models.KeyShare.State",
        "DecisionState": "audit.models.Decision.State",
        "DeliveryState": "keys.models.WebhookDelivery.State",
        "MoveState": "reshare.models.Move.State",
        "OperationState": "keys.models.Operation.State",
        "PartState": "keys.serializers.progress.PART_STATES",
        "PeerState": "peers.views.serializers.STATES",
        "RenewalState": "peers.views.renewal.STATE_NAMES",
        "ReshareRole": "reshare.models.Reshare.Role",
        "ReshareState": "reshare.models.Reshare.State",
    },
}

LANGUAGE_CODE = "en"
FORMAT_MODULE_PATH = "vertex.formats"
TIME_ZONE = "UTC"
USE_TZ = True
STATIC_URL = "/static/"
_WRITABLE = BASE_DIR if dotenv.is_checkout() else Path()  # never site-packages
STATIC_ROOT = env("VERTEX_STATIC_ROOT") or str(_WRITABLE / "staticfiles")
WHITENOISE_USE_FINDERS = True
if not env("VERTEX_STATIC_ROOT"):  # the finders serve every file, so `collectstatic` is optional
    warnings.filterwarnings("ignore", "No directory at: ", UserWarning)
WHITENOISE_AUTOREFRESH = False
_ICON = f"{STATIC_URL}console/icon.svg"
UNFOLD = {
    "SITE_TITLE": "Vertex",
    "SITE_HEADER": "Vertex",
    "SITE_SUBHEADER": VERTEX_NAME,
    "SITE_ICON": _ICON,
    "SITE_FAVICONS": [{"rel": "icon", "type": "image/svg+xml", "href": _ICON}],
    "SHOW_HISTORY": False,
    "ACCOUNT": {"navigation": [{"title": "Your account", "link": "/console/account/"}]},
    "DASHBOARD_CALLBACK": "console.pages.overview.overview",
}

LOG_LEVEL: str = env("VERTEX_LOG_LEVEL")
LOGGING = logs.configure(LOG_LEVEL)
