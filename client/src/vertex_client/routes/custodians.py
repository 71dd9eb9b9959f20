"""Routes that enrol custodians, and that make and download recovery kits."""

from collections.abc import Sequence
from typing import Any, TypedDict

from vertex_input.errors import InputError

from vertex_client import arguments
from vertex_client.answers import Challenge, Custodian, Custodians, Enrolment, KitFile, MadeKits, Page
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing
from vertex_client.errors import BadAnswer


class NewCustodian(TypedDict):
    """A custodian that a request for kits brings. `owner` is a vertex's name, or None for a custodian outside."""

    name: str
    owner: str | None
    public_key: str


class ConfirmedCustodian(TypedDict):
    """A new custodian of a kit, with the fingerprint that the approving operator has got over another channel."""

    name: str
    owner: str | None
    fingerprint: str


def _enrolment(data: Any) -> Enrolment:
    waits = isinstance(data, dict) and data.get("decision_id") is not None
    return read(Enrolment)(data) if waits else Enrolment(read(Custodian)(data))


def _kits(text: str) -> str:
    """Refuse other text, such as a proxy's page, which the caller would store as its only way to the funds."""
    if not (text.startswith("-----BEGIN VERTEX KIT-----") and text.rstrip().endswith("-----END VERTEX KIT-----")):
        raise BadAnswer("the response is not a complete recovery kit: check the URL, and download it again")
    return text


class CustodianRoutes:
    """Custodians and their kits. With a kit, enough custodians can recover a key offline. Nothing revokes that."""

    @Route
    def custodians(self) -> Call[Custodians]:
        """List the enrolled custodians."""
        return Call("GET", "/custodians", read(Custodians), idempotent=True)

    @Route
    def custodian_challenge(self, public_key: str) -> Call[Challenge]:
        """Return the test that a custodian must decrypt before this vertex enrols it (admin)."""
        body = {"public_key": public_key}
        return Call(
            "POST", "/custodian-challenges", read(Challenge), body, as_admin=True, idempotent=True, read_only=True
        )

    @Route
    def enrol_custodian(
        self, name: str, public_key: str, *, owner: str | None, fingerprint: str, code: str
    ) -> Call[Enrolment]:
        """Enrol a custodian (admin, two operators). `owner` is a vertex's name, or None for a custodian outside.

        Get `fingerprint` from the custodian over another channel. `code` is its answer to the challenge."""
        body = {"name": name, "public_key": public_key, "owner": owner, "fingerprint": fingerprint, "code": code}
        return Call("POST", "/custodians", _enrolment, body, as_admin=True)

    @Route
    def remove_custodian(self, name: str) -> Call[None]:
        """Remove a custodian, and stop the open requests that name it (admin). Its key still opens its kits."""
        if not isinstance(name, str) or name.strip() in ("", ".", ".."):
            raise InputError("the custodian's name is missing: give one from the list of custodians")
        return Call("DELETE", path("custodians", name), read_nothing, as_admin=True)

    @Route
    def make_kits(
        self,
        key_ids: Sequence[str] | None = None,
        *,
        all_keys: bool | None = None,
        custodians: Sequence[str] | None = None,
        new_custodians: Sequence[NewCustodian] | None = None,
        threshold: int | None = None,
        accept_kit_risk: bool | None = None,
        reason: str | None = None,
        idempotency_key: str | None = None,
    ) -> Call[MadeKits]:
        """Ask for a kit of each of these keys, or of `all_keys`. Returns at once, so use `wait_for`, and read `failed`.

        A kit has the `custodians` and the `new_custodians`, or else one custodian for each company. By default it has
        its key's threshold. `accept_kit_risk` allows a kit that fewer companies can open than must sign."""
        body = without_none(all_keys=all_keys, threshold=threshold, accept_kit_risk=accept_kit_risk, reason=reason)
        for name, given in without_none(key_ids=key_ids, custodians=custodians).items():
            body[name] = arguments.listed(name, given)
        if new_custodians:
            body["new_custodians"] = list(new_custodians)
            # With these names, a vertex that ignores the field refuses the call, and doesn't choose other custodians.
            body["custodians"] = [*body.get("custodians", ()), *(new["name"] for new in new_custodians)]
            body["custodians"] = list(dict.fromkeys(body["custodians"]))
        key = arguments.idempotency_key("idempotency_key", idempotency_key)
        return Call("POST", "/kits", read(MadeKits), body, creates=True, idempotency_key=key)

    @Route
    def kit_files(
        self,
        *,
        key_id: str | None = None,
        plan_id: str | None = None,
        limit: int | None = None,
        after: str | None = None,
    ) -> Call[Page[KitFile]]:
        """List the kits that can be downloaded. With an admin token, these are the kits of all users."""
        query = without_none(key_id=key_id, plan_id=plan_id, limit=limit, after=after)
        return Call("GET", "/kit-files", read(Page[KitFile]), query=query, as_admin=True, idempotent=True)

    @Route
    def download_kits(
        self, *, key_id: str | None = None, plan_id: str | None = None, kit_id: str | None = None
    ) -> Call[str]:
        """Return the text of one kit, of a key's newest, or of all of a plan. Guard it like an xpub."""
        query = without_none(key_id=key_id, plan_id=plan_id, kit_id=kit_id)
        return Call("GET", "/kit-files/download", _kits, query=query, as_admin=True, plain_text=True, idempotent=True)
