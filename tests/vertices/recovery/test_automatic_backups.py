"""Twenty keys go through scheduled refreshes and a change of company. Then only the backup directories are left."""

import json
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
from coincurve import PrivateKey
from nacl.bindings import crypto_scalarmult_ed25519_base_noclamp

from cluster.embedded import open_servers
from cluster.peers import make_key, wait_for_names, wait_until
from cluster.process import manage
from tests.servers import without_embedded_servers
from tests.vertices.recovery.companies import POLICIES, Companies
from tests.vertices.recovery.runbook import Reader

pytestmark = [pytest.mark.long, pytest.mark.timeout(3_600)]
SCHEMES = ["ecdsa"] * 2 + ["ed25519"] * 18
PATIENCE = 900


class WithDirectories(Companies):
    """Companies whose backup directories are in the reader's folder, where they outlive their vertices."""

    def settings_of(self, name: str) -> dict[str, str]:
        (directory := self.run_dir.parent / f"{name}-backups").mkdir()
        return super().settings_of(name) | {"VERTEX_BACKUP_DIRECTORY": str(directory)}


def generations_of_files(reader: Reader, name: str) -> list[str]:
    return sorted(path.name.rpartition("-")[0] for path in (reader.folder / f"{name}-backups").glob("*.backup"))


def wait_for_files(reader: Reader, names: str, public_keys: list[str], generation: int) -> None:
    """Wait until these vertices have one file for each key, of this generation."""
    wanted = sorted(f"{key[:16]}-{generation}" for key in public_keys)

    def have_them() -> bool:
        return all(generations_of_files(reader, name) == wanted for name in names)

    wait_until(have_them, f"the files of generation {generation} at {names}", every=1, patience=PATIENCE)


def approve_backups(cluster: Companies, name: str) -> None:
    people = cluster.people(name)
    people.approve(people.next_decision("automatic_backups"))


def schedule_refreshes(cluster: Companies, name: str) -> None:
    people = cluster.people(name)
    assert people.api_key
    policy = people.call(f"{POLICIES}/create-policy", {"name": "monthly", "rules": []})["policy_id"]
    schedule = {"policy_id": policy, "refresh_every_days": 30, "confirms_refresh": True}
    people.call(f"{POLICIES}/set-refresh-schedule", schedule)
    people.call(f"{POLICIES}/set-default-user-policy", {"user_id": people.user_id, "policy_id": policy})


def decisions(cluster: Companies, names: str) -> list[list[str]]:
    return [cluster.column(name, "SELECT kind FROM audit_decision ORDER BY created_at") for name in names]


def public_key_in(folder: Path) -> str:
    """Return the public key of a recovered private key, computed without the product."""
    key = json.loads((folder / "key.json").read_text())
    secret = bytes.fromhex(key["private_key"])[:32]
    is_ecdsa = len(folder.name) == 66
    return (
        PrivateKey(secret).public_key.format() if is_ecdsa else crypto_scalarmult_ed25519_base_noclamp(secret)
    ).hex()


def test_files_follow_three_scheduled_refreshes_and_a_move_and_recover_every_key(tmp_path: Path) -> None:
    reader = Reader(tmp_path)
    with reader.part("Create a backup key"):
        settings = {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": reader.type().strip()}
    servers = open_servers(without_embedded_servers(), tmpfs=True)
    with closing(servers), WithDirectories(4, tmp_path / "run", servers=servers, settings=settings) as cluster:
        reader.cluster = cluster
        for name in "abcd":
            approve_backups(cluster, name)
        cluster.accept_cards(*(at + name for at in "abcd" for name in "abcd" if at != name))
        for name in "abc":
            schedule_refreshes(cluster, name)
        holders, owners = [cluster.vertex(name) for name in "abc"], [cluster.people(name).api_key for name in "abc"]
        made = [make_key(holders, scheme, api_keys=owners) for scheme in SCHEMES]
        for share in (share for shares in made for share in shares):
            wait_for_names(share)
        keys = [shares[0].public_key for shares in made]
        wait_for_files(reader, "abc", keys, 1)

        before = decisions(cluster, "abc")
        aging = "UPDATE keys_keyshare SET created_at = created_at - interval '31 days' RETURNING id"
        for generation, first_due in enumerate("abc", 2):
            cluster.column(first_due, aging)
            wait_for_files(reader, "abc", keys, generation)
        assert decisions(cluster, "abc") == before
        ended = "SELECT count(*) FROM peers_plan WHERE ended_at IS NULL"
        wait_until(
            lambda: not any(cluster.column(name, ended)[0] for name in "abc"),
            "the last refreshes",
            every=1,
            patience=PATIENCE,
        )

        assert "keys: 20 moved" in reader.run("a", "vertex-client move --from c --to d")
        wait_for_files(reader, "ab", keys, 5)
        wait_for_files(reader, "d", keys, 2)  # each vertex numbers the generations that it has seen
        wait_for_files(reader, "c", [], 5)
        for kinds, earlier in zip(decisions(cluster, "abc"), before, strict=True):
            assert set(kinds[len(earlier) :]) == {"move"}
        listed = "SELECT kind || ' ' || file_state FROM audit_holding WHERE ended_at IS NULL"

        def ledgers_list_only_the_files() -> bool:
            return all(cluster.column(name, listed) == ["automatic readable"] * 60 for name in "abd")

        wait_until(ledgers_list_only_the_files, "the ledgers", every=1, patience=PATIENCE)
        b = cluster.vertex("b")
        command = manage(b.checkout, "backup_list")
        exported = subprocess.run(command, env=b.worker_env, cwd=b.checkout, capture_output=True, check=True)
        (tmp_path / "shares.json").write_bytes(exported.stdout)
        for name in "abcd":
            cluster.destroy_vertex(name)

    with reader.part("Check the files"):
        assert "All 20 shares" in reader.type()
    with reader.part("All vertices are lost"):
        reader.type()
    with reader.part("With backups of shares"):
        reader.type(3)
    assert sorted(map(public_key_in, (tmp_path / "recovered").iterdir())) == sorted(keys)
