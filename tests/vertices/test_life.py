"""Test of a key's whole life on real vertices, which the test uses only through the REST API."""

import pytest

from tests.vertices.outside import Party, key_state, keygen, refused, reshared, sign, until, vote

pytestmark = pytest.mark.long  # test_reshare_contract.py has the same steps


def test_a_reshared_key_signs_and_its_old_shares_are_erased(parties: list[Party]) -> None:
    public = keygen(parties, 2)
    sign(parties[:2])

    new = reshared(parties, 3)
    assert refused(new[0]) == "reshare_not_complete"
    sign(parties[1:])

    for party in parties[:2]:
        vote(party, "confirm-deletion")
    until(lambda: [key_state(party, party.key_id) for party in new], ["active"] * 3)
    until(lambda: [key_state(party, party.key_id) for party in parties], ["erased"] * 3)
    sign(new)
    assert refused(parties[0]) == "share_erased"
    assert {party.key["public_key"] for party in new} == {public}
