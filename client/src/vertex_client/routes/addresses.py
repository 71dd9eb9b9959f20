"""Routes about the address book, which names recipients and tokens for approvers."""

from vertex_client.answers import NamedAddress, Page
from vertex_client.calls import Call, Route, path, without_none
from vertex_client.decoding import read, read_nothing


class AddressRoutes:
    """The address book. Only operators can read and change it, and no rule depends on it."""

    @Route
    def address_book(self, *, limit: int | None = None, after: str | None = None) -> Call[Page[NamedAddress]]:
        """List the named addresses."""
        query = without_none(limit=limit, after=after)
        return Call("GET", "/address-book", read(Page[NamedAddress]), query=query, as_admin=True, idempotent=True)

    @Route
    def name_address(
        self, name: str, address: str, *, chain: int | str | None = None, decimals: int | None = None
    ) -> Call[NamedAddress]:
        """Name a recipient, or with `chain` and `decimals` a token. `chain` is a number, "bitcoin" or "solana"."""
        body = without_none(name=name, address=address, chain=chain, decimals=decimals)
        return Call("POST", "/address-book", read(NamedAddress), body, as_admin=True, creates=True)

    @Route
    def remove_address(self, address_id: str) -> Call[None]:
        """Remove a name from the address book."""
        return Call("DELETE", path("address-book", address_id), read_nothing, as_admin=True)
