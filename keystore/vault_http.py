"""A client for the parts of HashiCorp Vault's HTTP API that a keystore needs.

A 404 from Vault means that there is no such data. Other 404s, such as that of a proxy or a missing mount, have another
body and raise KeystoreUnavailable.
"""

import ssl
import threading
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx2
from vertex_input.errors import InputError

from keystore.base import KeystoreClosed, KeystoreUnavailable, LoginRefused
from keystore.rereading import current_secret
from keystore.role_guard import RoleGuard
from server.settings.kinds import certificates

# The maximum number of connections, enough for one per thread of a worker.
_CONNECTIONS = 64
_IDLE_SECONDS = 30
_LIST_SECONDS = 60.0  # Transit lists all its keys in one answer
_TEXT = 200
_REFUSED = (
    httpx2.codes.BAD_REQUEST,
    httpx2.codes.UNAUTHORIZED,
    httpx2.codes.FORBIDDEN,
)  # the statuses of a failed login
_KEEP_SECONDS = 60  # the time without another login after a new token was refused too


class Forbidden(KeystoreUnavailable):
    """Vault has refused a call with status 403, although the login was renewed if that could help."""


class HalfDeleted(KeystoreUnavailable):
    """KV has a secret's metadata without its data. A deletion leaves this if its caller or Vault ends in the middle."""


@dataclass(frozen=True)
class VaultAccess:
    """Vault's address and this vertex's login: a token, or an AppRole with which the vertex gets a token.

    `ca` is the path of a file with CA certificates, `timeout` is in seconds.
    """

    url: str
    token: str = field(default="", repr=False)
    role_id: str = field(default="", repr=False)
    secret_id: str = field(default="", repr=False)
    namespace: str = ""
    ca: str = ""
    timeout: float = 5.0


@dataclass(frozen=True)
class VaultAnswer:
    """Vault's answer to a request that succeeded, was refused (status 400) or found no data (404)."""

    status: int
    body: dict[str, Any] = field(repr=False)

    @property
    def missing(self) -> bool:
        return self.status == httpx2.codes.NOT_FOUND

    @property
    def errors(self) -> str:
        return "; ".join(" ".join(str(error).split()) for error in self.body.get("errors") or [])

    def value(self, *path: str) -> Any:
        """Return a field of ``data``. Raises KeystoreUnavailable if the answer is an error or lacks the field."""
        found: Any = self.raise_for_status().body.get("data")
        for name in path:
            found = found.get(name) if isinstance(found, dict) else None
        if found is None:
            raise KeystoreUnavailable(f"Vault's response has no {'.'.join(path)}")
        return found

    def raise_for_status(self) -> "VaultAnswer":
        """Return this answer if the request succeeded. Otherwise raise KeystoreUnavailable."""
        if self.status not in (httpx2.codes.OK, httpx2.codes.NO_CONTENT):
            raise KeystoreUnavailable(f"Vault rejected the request: {self.status} {self.errors[:_TEXT]}")
        return self


class VaultClient:
    """A thread-safe client of Vault. If its token has expired, the client gets a new one and retries."""

    def __init__(self, access: VaultAccess, transport: httpx2.BaseTransport | None = None) -> None:
        if not access.token and not (access.role_id and access.secret_id):
            raise KeystoreClosed("set VERTEX_VAULT_TOKEN, or VERTEX_VAULT_ROLE_ID and VERTEX_VAULT_SECRET_ID")
        self._access = access
        self._token = access.token
        self._configured, self._role_id, self._secret_id = access.token, access.role_id, access.secret_id
        self._lifetime = self._keep_until = 0.0
        self._login = threading.Lock()
        self._http = httpx2.Client(
            base_url=access.url.rstrip("/") + "/v1/",
            headers={"X-Vault-Request": "true"} | ({"X-Vault-Namespace": access.namespace} if access.namespace else {}),
            timeout=access.timeout,
            limits=httpx2.Limits(max_connections=_CONNECTIONS, keepalive_expiry=_IDLE_SECONDS),
            verify=_trust(access.ca),
            transport=transport,
            trust_env=False,
        )

    def __repr__(self) -> str:
        return f"VaultClient({self._access.url})"

    def get(self, path: str) -> VaultAnswer:
        return self._authorized("GET", path)

    def list(self, path: str) -> VaultAnswer:
        return self._authorized("GET", path, query={"list": "true"})

    def post(self, path: str, body: dict[str, Any]) -> VaultAnswer:
        return self._authorized("POST", path, body)

    def delete(self, path: str) -> VaultAnswer:
        return self._authorized("DELETE", path)

    def is_standby(self) -> bool:
        """Return whether Vault's address leads to a standby. Return False if a proxy doesn't pass the question on."""
        request = self._http.build_request("GET", "sys/health")
        request.headers.pop("X-Vault-Namespace", None)  # only the root namespace has this path
        try:
            health = self._http.send(request).json()
        except (httpx2.HTTPError, ValueError):
            return False
        return isinstance(health, dict) and True in (health.get("standby"), health.get("performance_standby"))

    def retry_login(self) -> None:
        """Forget that the secret id was refused, and log in once."""
        if not self._role_id:
            raise KeystoreClosed(
                "only AppRole authentication has a login; VERTEX_VAULT_TOKEN is sent with every request"
            )
        self._guard().forget()
        self._log_in()

    def _authorized(
        self, method: str, path: str, body: dict[str, Any] | None = None, query: dict[str, str] | None = None
    ) -> VaultAnswer:
        token = self._token or self._new_token("")
        response = self._call(method, path, body, query, token)
        if response.status_code == httpx2.codes.FORBIDDEN and (new := self._new_token(token)):
            response = self._call(method, path, body, query, new)
            if response.status_code == httpx2.codes.FORBIDDEN:
                self._keep_until = time.monotonic() + min(_KEEP_SECONDS, self._lifetime)
        try:
            return _parse_answer(response)
        except Forbidden as error:
            raise Forbidden(
                f"{error}, for {'LIST' if query else method} {path}. Check the login's policy, and "
                "VERTEX_VAULT_TRANSIT, VERTEX_VAULT_KV and VERTEX_VAULT_PREFIX"
            ) from None

    def _call(
        self, method: str, path: str, body: dict[str, Any] | None, query: dict[str, str] | None, token: str
    ) -> httpx2.Response:
        headers = {"X-Vault-Token": token} if token else {}
        seconds = self._access.timeout
        timeout = httpx2.Timeout(seconds, read=max(seconds, _LIST_SECONDS) if query else seconds)
        try:
            return self._http.request(method, path, json=body, params=query, headers=headers, timeout=timeout)
        except (httpx2.HTTPError, httpx2.InvalidURL) as error:
            raise KeystoreUnavailable(
                f"Vault is not responding ({type(error).__name__}); check VERTEX_VAULT_URL"
            ) from error

    def _new_token(self, refused: str) -> str:
        """Return the token to use after Vault has refused one. Return "" if no other token would help."""
        with self._login:
            if self._token != refused:  # another thread has replaced it meanwhile
                return self._token
            configured = self._configured and current_secret("VERTEX_VAULT_TOKEN", self._configured)
            if configured != self._configured:
                self._token = self._configured = configured
            elif self._role_id and (not refused or self._has_expired(refused)):
                self._log_in()
            else:
                return ""
            return self._token

    def _has_expired(self, token: str) -> bool:
        """Return whether a token that got status 403 has ended. Vault's policy may only have forbidden the call."""
        if time.monotonic() < self._keep_until:  # the policy may forbid the following question too
            return False
        return self._call("GET", "auth/token/lookup-self", None, None, token).status_code == httpx2.codes.FORBIDDEN

    def _log_in(self) -> None:
        with self._guard().attempt():
            credentials = {"role_id": self._role_id, "secret_id": self._secret_id}
            response = self._call("POST", "auth/approle/login", credentials, None, "")
            try:
                auth = _parse_answer(response).raise_for_status().body.get("auth")
            except KeystoreUnavailable as error:
                if response.status_code in _REFUSED:
                    text = str(error).replace(f'"{self._secret_id}"', "…")  # in case the answer quotes it
                    raise LoginRefused(f"the AppRole login failed: {text}") from None
                raise
            token = auth.get("client_token") if isinstance(auth, dict) else None
            if not isinstance(auth, dict) or not isinstance(token, str) or not token:
                raise KeystoreUnavailable("Vault's login response contains no token")
            self._token, self._lifetime = token, auth.get("lease_duration") or _KEEP_SECONDS

    def _guard(self) -> RoleGuard:
        """Read the AppRole's settings again, and return their guard."""
        self._role_id = current_secret("VERTEX_VAULT_ROLE_ID", self._role_id)
        self._secret_id = current_secret("VERTEX_VAULT_SECRET_ID", self._secret_id)
        return RoleGuard(self._access.url, self._access.namespace, self._role_id, self._secret_id, self._access.timeout)


def _trust(ca: str) -> ssl.SSLContext | bool:
    if not ca:
        return True
    if Path(ca).is_dir():
        return ssl.create_default_context(capath=ca)
    try:
        if text := certificates(Path(ca)):
            return ssl.create_default_context(cadata=text)
    except InputError as error:
        raise KeystoreClosed(f"{error}; check VERTEX_VAULT_CA") from None
    raise KeystoreClosed(f"{ca} is empty; check VERTEX_VAULT_CA")


def _parse_answer(response: httpx2.Response) -> VaultAnswer:
    """Return Vault's answer from an HTTP response.

    Raises KeystoreUnavailable if the response doesn't show whether Vault has the data, for example after a server
    error.
    """
    status = response.status_code
    if status == httpx2.codes.NO_CONTENT:
        return VaultAnswer(status, {})
    try:
        body = response.json()
    except ValueError:
        body = None
    if not isinstance(body, dict):
        raise KeystoreUnavailable(
            f"a response with status {status} did not come from Vault's API; check VERTEX_VAULT_URL"
        )
    answer = VaultAnswer(status, body)
    nothing_there = status == httpx2.codes.NOT_FOUND and (
        body.get("errors") == [] or isinstance(body.get("data"), dict)
    )
    if status in (httpx2.codes.OK, httpx2.codes.BAD_REQUEST) or nothing_there:
        return answer
    text = f"Vault rejected the request: {status} {answer.errors[:_TEXT]}"
    if status == httpx2.codes.FORBIDDEN:
        raise Forbidden(text)
    if status == httpx2.codes.INTERNAL_SERVER_ERROR and "could not find version data" in answer.errors:
        raise HalfDeleted(text)
    if status == httpx2.codes.SERVICE_UNAVAILABLE and "sealed" in answer.errors:
        raise KeystoreUnavailable(f"{text}; unseal it")
    raise KeystoreUnavailable(text)
