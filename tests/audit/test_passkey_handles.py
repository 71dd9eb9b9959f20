"""Test of the id under which a device stores an operator's passkey."""

from audit import passkeys


def test_vertices_on_one_host_give_operators_of_one_name_different_ids():
    ids = [passkeys.registration(f"https://localhost:{port}", "ann", [])[0]["user"]["id"] for port in (1, 1, 2)]
    assert ids[0] == ids[1] != ids[2]
