"""The story of a kit on real vertices: it outlasts two reshares and all vertices, and then spends on each chain."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from vertex_client import Quorum, Vertex
from vertex_client.wallets import read_wallet_key

from cluster.cluster import Cluster
from cluster.embedded import open_servers
from cluster.peers import call, introduce, make_key, move_key, new_user
from mpc.schemes import SCHEMES
from tests.chains.bitcoin import bdk_wallet
from tests.chains.conftest import SETTINGS
from tests.ethereum.chain import anvil
from tests.ethereum.programs import install
from tests.servers import without_embedded_servers
from tests.vertex.kits.offline import recovered, run, shown, with_password
from tests.vertex.kits.spends import PATH, STEPS, spend_bitcoin, spend_ethereum, spend_solana
from tests.vertices.kits import enrol, make_kits
from transactions import solana
from vertex.kits.key_files import read_key


@pytest.fixture
def doomed(programs, tmp_path):
    with (
        closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers,
        Cluster(3, tmp_path / "run", servers=servers, settings=SETTINGS, operators=False) as cluster,
    ):
        introduce(cluster)
        yield cluster


def addresses_at(vertex, token, keys, project):
    """Return the addresses at PATH by a vertex's answers. Those of Bitcoin are named by their schemes."""
    path = {"derivation_path": STEPS}
    child = call(vertex, "POST /ed25519/derive-pubkey", {"key_id": keys["ed25519"], **path}, token=token)
    account = call(vertex, f"POST /keys/{keys['ecdsa']}/accounts", path, token=token)
    found = {"ethereum": account["address"], "solana": solana.address_of(bytes.fromhex(child["pubkey"]))}
    for scheme in ("ecdsa", "bip340"):
        with bdk_wallet(project, call(vertex, f"GET /keys/{keys[scheme]}", token=token)["descriptors"]) as wallet:
            found[scheme] = wallet.fund(STEPS[-1] + 1)[-1]
    return found


def test_funds_survive_two_reshares_and_the_loss_of_all_vertices(doomed, project, tmp_path):
    vertices, kits = list(doomed.vertices), tmp_path / "kits.txt"
    tokens, safes = list(map(new_user, vertices)), [tmp_path / f"safe-{name}" for name in "abc"]
    shares = {scheme: make_key(vertices, scheme, api_keys=tokens)[0] for scheme in SCHEMES}
    keys = {scheme: share.public_key for scheme, share in shares.items()}
    for vertex, safe in zip(vertices, safes, strict=True):
        run("new", "--key", safe, "--no-passphrase")
        enrol(vertices, safe.name, vertex.name, read_key(safe))
    kits.write_text(make_kits(list(shares.values()), vertices))
    custodians = (f"--custodian={shown(safe)[1]}" for safe in safes)
    run("verify", kits, "--threshold=2", *custodians, *(f"--public-key={key}" for key in keys.values()))

    def reshare_twice(scheme):
        move_key(shares[scheme], scheme, vertices, parties=["a", "b"], new_threshold=2)
        move_key(shares[scheme], scheme, vertices, parties=["a", "c"], new_threshold=2, accept_kit_risk=True)
        return call(vertices[0], f"GET /keys/{keys[scheme]}", token=tokens[0])["generation"]

    with ThreadPoolExecutor() as pool:
        assert list(pool.map(reshare_twice, SCHEMES)) == [3, 3, 3]
    addresses = addresses_at(vertices[0], tokens[0], keys, project)
    for name in "abc":
        doomed.destroy_vertex(name)

    out = recovered(tmp_path, kits, "--network=regtest", "--path", PATH, *with_password(tmp_path), custodians=safes[1:])
    spend_solana(out / keys["ed25519"] / "key.json", addresses["solana"])
    for scheme in ("ecdsa", "bip340"):
        spend_bitcoin(project, out / keys[scheme], addresses[scheme])
    with anvil(install(), tmp_path) as chain:
        spend_ethereum(install().project(tmp_path / "foundry"), chain, out / keys["ecdsa"], addresses["ethereum"])

    new = [(vertex, new_user(vertex)) for vertex in (doomed.add_vertex(), doomed.add_vertex())]
    with Quorum({vertex.name: Vertex(vertex.url, token) for vertex, token in new}) as quorum:
        for key in keys.values():
            quorum.import_key(read_wallet_key((out / key / "key.json").read_text()), 2, expected=key)
    assert addresses_at(*new[0], keys, project) == addresses
