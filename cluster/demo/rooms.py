"""The further steps of `vertex demo --all`, in which calls with a room show reshares under faults.

There a 2-of-3 key signs, changes its quorum to 3-of-5, loses a vertex, and stays the same key.
Ed25519 and BIP340 keys take part in some steps.

Each step checks what it claims. The steps use vertices only from outside: over REST, with the console's pages, and
by starting and killing processes.
"""

from collections.abc import Sequence
from dataclasses import asdict

import httpx
from vertex_client import Key, Quorum
from vertex_client.answers import Reshare
from vertex_client.quorum.moving import MoveProgress

from cluster.cluster import CHECKOUT, Cluster
from cluster.demo import copies, schnorr
from cluster.demo.account import Account
from cluster.demo.client import (
    PATIENCE,
    approve_and_reshare,
    mixed_key,
    names_text,
    quorum_of,
    sign_refusals,
    states,
    until,
    user_at,
)
from cluster.demo.console import Operator, confirm
from cluster.demo.story import Story, check
from cluster.process import Child, base_env, manage, spawn
from cluster.vertex import WORKER, Vertex


def with_rooms(story: Story, cluster: Cluster) -> None:
    """Run the steps with six vertices. Raise StepFailed if a step fails."""
    with quorum_of(cluster) as quorum:
        with story.step(
            "Using a room, an application calls each vertex: A, B and C generate another 2-of-3 key"
        ) as show:
            wallet = Wallet(quorum, quorum.keygen("ecdsa", 2, ["a", "b", "c"]))
            show(f"public key {wallet.key.public_key}")
            check(states(quorum, wallet.key) == {"active"}, "a share is not active")
            show("three shares active; nobody has the private key")
        with story.step("A and C sign an Ethereum transaction") as show:
            result = wallet.pay(["a", "c"])
            show(f"sender {wallet.address}, transaction 0x{wallet.last.hex()}")
            show(result)

        other_schemes = schnorr.first_keys(story, quorum)
        schnorr.new_generations(story, cluster, quorum, other_schemes)

        first_reshare(story, cluster, wallet)
        lost_vertex(story, cluster, wallet)
        leaving_company(story, cluster, wallet)

    with story.step("Every vertex's audit log verifies: hash chain and signed heads") as show:
        show(audit_verify(cluster))


class Wallet(Account):
    """An account whose key signs in a room."""

    def __init__(self, quorum: Quorum, key: Key) -> None:
        super().__init__(key.public_key)
        self.quorum = quorum
        self.key = key

    def pay(self, signers: Sequence[str]) -> str:
        """Sign the next transaction, check it, and return a line about it."""
        signature = self.quorum.sign(self.key, self.next().encode(), by=signers, hash_algo="keccak256")
        return f"{names_text(signers)} signed: {self.accept(asdict(signature))}"

    def refuses(self, key: Key, signers: Sequence[str], expected: dict[str, str]) -> str:
        """Check that nobody can sign with these shares, and that vertices return the `expected` errors."""
        got = sign_refusals(self.quorum, key, self.next().encode(), signers, "keccak256")
        check({name: got[name] for name in expected} == expected, f"expected {expected}, got {got}")
        return ", ".join(f"{name.upper()}: {error}" for name, error in got.items())


class RunningReshare:
    """A reshare that has begun, as its parties report it."""

    def __init__(self, cluster: Cluster, quorum: Quorum, rid: str) -> None:
        self._cluster = cluster
        self._quorum = quorum
        self._rid = rid

    def confirm(self, name: str) -> None:
        """Confirm the deletion of a vertex's old share, as an operator at its console."""
        confirm(self._cluster.vertex(name), self._quorum.vertices[name].reshare(self._rid).reshare_id)

    def views(self, names: Sequence[str] | None = None) -> list[Reshare]:
        """Return the state of the reshare at each of these vertices, by default at all that take part."""
        progress = self._quorum.progress(self._rid)
        check(not progress.failures, f"a vertex is not responding: {progress.failures}")
        views = progress.views
        return list(views.values()) if names is None else [views[name] for name in names]

    @property
    def pause(self) -> float:
        """Seconds of the reshare in which nobody could sign: the longest time that a vertex reports."""
        return max(view.pause_seconds or 0.0 for view in self.views())


def first_reshare(story: Story, cluster: Cluster, wallet: Wallet) -> None:
    """Run the change from 2-of-3 to 3-of-5: A and B stay, C leaves, D, E and F join."""
    quorum, public_key = wallet.quorum, wallet.key.public_key
    with story.step("Reshare 2-of-3 → 3-of-5: A, B stay, C leaves, D, E, F join") as show:
        moved = approve_and_reshare(quorum, wallet.key, ["a", "b", "d", "e", "f"], 3)
        old, new, change = moved.old, moved.new, RunningReshare(cluster, quorum, moved.rid)
        check(states(quorum, new) == {"quarantined"}, "a new share is not quarantined")
        check(states(quorum, old) == {"retiring"}, "an old share is not retiring")
        check(quorum.reload(new).public_key == public_key, "the public key has changed")
        show("five new shares stored and quarantined; the public key is unchanged")
    with story.step("Quarantined shares can't sign, even with an old share; the old quorum still can") as show:
        not_complete = "reshare_not_complete"
        show(wallet.refuses(new, ["d", "e", "f"], dict.fromkeys("def", not_complete)))
        show(wallet.refuses(mixed_key(old.only("c"), new.only("d")), ["c", "d"], {"d": not_complete}))
        show(wallet.pay(["b", "c"]))

    with story.step("A's operator confirms, A's and B's workers are killed, and C's operator confirms") as show:
        change.confirm("a")
        until(lambda: all(view.confirmed == 1 for view in change.views()), "A's vote is seen by all")
        for name in ("a", "b"):
            cluster.vertex(name).kill(WORKER)
        change.confirm("c")
        until(lambda: change.views(["c"])[0].held == "confirmation", "C's confirmation is held")
        check(states(quorum, old) == {"retiring"}, "an old share is gone")
        show(wallet.refuses(new, ["d", "e", "f"], dict.fromkeys("def", "reshare_not_complete")))
        show("A and B can't prove their new shares, so C's confirmation is held and nothing is erased")
    with story.step("The workers restart, and the reshare completes once n − t + 1 = 2 shares are erased") as show:
        for name in ("a", "b"):
            cluster.vertex(name).restart(WORKER)
        until(lambda: states(quorum, new) == {"active"}, "the new shares are active")
        until(lambda: states(quorum, old) == {"erased"}, "all old shares are erased, B's without a vote of its own")
        until(lambda: all(view.clean for view in change.views()), "clean everywhere")
        cluster.wait_ready()
        show(f"all old shares erased; signing paused for {change.pause:.1f} s")

    with story.step("Any three of the five new holders can sign under the same key; two can't") as show:
        wallet.key = quorum.reload(new)
        check(wallet.key.public_key == public_key, "the public key has changed")
        show(wallet.refuses(new, ["e", "f"], dict.fromkeys("ef", "bad_request_params")))
        show(wallet.pay(["d", "e", "f"]))
        show(wallet.pay(["a", "b", "e"]))
    with story.step("Old shares can't sign, alone or mixed with new ones") as show:
        show(wallet.refuses(old, ["a", "b"], dict.fromkeys("ab", "share_erased")))
        show(wallet.refuses(mixed_key(old.only("c"), new.only("de")), ["c", "d", "e"], {"c": "share_erased"}))
        show(copies_do_not_mix())


def lost_vertex(story: Story, cluster: Cluster, wallet: Wallet) -> None:
    """Destroy B, and replace it by a new vertex G with a reshare from 3-of-5 to 3-of-5."""
    quorum, public_key = wallet.quorum, wallet.key.public_key
    with story.step("B's processes, database and keystore are destroyed; the others keep signing") as show:
        cluster.destroy_vertex("b")
        quorum.remove("b")
        show(wallet.pay(["d", "e", "f"]))
    with story.step("A, D, E, F reshare 3-of-5 → 3-of-5 to a new vertex G, without B") as show:
        quorum.add("g", user_at(cluster.add_vertex()))
        moved = approve_and_reshare(quorum, wallet.key, ["a", "d", "e", "f", "g"], 3, absent=["b"])
        rest, new, change = moved.old.only("adef"), moved.new, RunningReshare(cluster, quorum, moved.rid)
        check(states(quorum, new) == {"quarantined"}, "a new share is not quarantined")
        show("five new shares stored and quarantined, G's among them")
    with story.step("With two of the three required confirmations, the old quorum still signs") as show:
        for name in ("a", "d"):
            change.confirm(name)
        until(lambda: all(view.confirmed == 2 for view in change.views()), "both votes are seen by all")
        check(states(quorum, rest) == {"retiring"}, "an old share is gone before the decision")
        show(wallet.refuses(new, ["e", "f", "g"], dict.fromkeys("efg", "reshare_not_complete")))
        show(wallet.pay(["d", "e", "f"]))
    with story.step("A third confirmation completes the reshare (n − t + 1 = 3); B's share is unaccounted for") as show:
        change.confirm("e")
        until(lambda: states(quorum, new) == {"active"}, "the new shares are active")
        until(lambda: states(quorum, rest) == {"erased"}, "the old shares of the remaining vertices are erased")
        until(lambda: all(view.deleted == 4 for view in change.views()), "four deletions are seen by all")
        check(all(view.complete and not view.clean for view in change.views()), "not complete, or clean without B")
        show(f"complete, 4 of 5 erased; signing paused for {change.pause:.1f} s")
    with story.step("D, F and G sign under the same key; the previous shares can't") as show:
        wallet.key = quorum.reload(new)
        check(wallet.key.public_key == public_key, "the public key has changed")
        show(wallet.refuses(rest, ["a", "e", "f"], dict.fromkeys("aef", "share_erased")))
        show(wallet.refuses(mixed_key(rest.only("a"), new.only("fg")), ["a", "f", "g"], {"a": "share_erased"}))
        show(wallet.pay(["d", "f", "g"]))


def leaving_company(story: Story, cluster: Cluster, wallet: Wallet) -> None:
    """Move all keys of F to C."""
    quorum = wallet.quorum
    with story.step("F's company leaves: all its keys move to C, after one decision at each vertex") as show:
        for scheme in schnorr.SCHEMES:
            quorum.keygen(scheme, 2, ["d", "e", "f"])
        keys = quorum.keys_at("f")
        progress = move_while_it_advances(cluster, quorum, keys)
        check(progress.stages == {"moved": 3}, f"not every key has moved: {progress}")
        check(not quorum.keys_at("f"), "F can still sign")
        wallet.key = quorum.find(wallet.key.public_key)
        show(f"{len(keys)} keys have moved, and F's shares are erased")
        show(wallet.pay(["a", "c", "g"]))


def move_while_it_advances(cluster: Cluster, quorum: Quorum, keys: Sequence[Key]) -> MoveProgress:
    """Move keys from F to C, and return the last progress. Raise TimeoutError after `PATIENCE` seconds without any."""
    seen: list[MoveProgress] = []
    while True:
        advanced = False
        try:
            for progress in quorum.move(keys, "f", "c", timeout=PATIENCE):
                advanced |= progress not in seen
                seen.append(progress)
                for name in progress.undecided:
                    decide_about_moves(quorum, cluster.vertex(name))
            return seen[-1]
        except TimeoutError:  # the next call continues the move
            if not advanced:
                raise


def decide_about_moves(quorum: Quorum, vertex: Vertex) -> None:
    """Approve the waiting moves in a vertex's console."""
    for move in quorum.vertices[vertex.name].moves().results:
        if move.state == "waiting":
            Operator(vertex).approve_move(move.move_id, reason="F's company leaves")


def copies_do_not_mix() -> str:
    """Check that no mix of old and new shares gives the private key, and that signers refuse a mix."""
    old, new = copies.both_generations()
    check(copies.gives_the_key([old["A"], old["C"]]), "two old copies don't give the key")
    check(copies.gives_the_key([new["D"], new["E"], new["F"]]), "three new copies don't give the key")
    mixes = [mix for size in (2, 3, 4) for mix in copies.mixes(old.values(), new.values(), size)]
    check(not any(map(copies.gives_the_key, mixes)), "a mix of old and new shares gives the key")
    check(copies.refuse_each_other([old["A"], new["B"], new["D"]]), "signers of two generations cooperate")
    return f"rejected by every vertex; none of {len(mixes)} combinations of in-memory copies recovers the key"


def audit_verify(cluster: Cluster) -> str:
    """Run `vertex audit_verify` on each vertex's database, with the key that the vertex publishes."""
    running = {vertex.name.upper(): _audit_verify(vertex) for vertex in cluster.vertices}
    for name, child in running.items():
        child.wait(PATIENCE)
        check(child.popen.returncode == 0, f"{name}: {child.tail()}")
    counts = {name: child.tail().split("ok: ")[1].split()[0] for name, child in running.items()}
    return "events: " + ", ".join(f"{name} {count}" for name, count in counts.items())


def _audit_verify(vertex: Vertex) -> Child:
    pem = vertex.directory / "identity.pem"
    pem.write_text(httpx.get(f"{vertex.url}/identity-pubkey").raise_for_status().text)
    settings = {
        "DATABASE_URL": vertex.database_url,
        "REDIS_URL": vertex.redis_url,
        "VERTEX_SECRET_KEY": vertex.secret_key,
        "VERTEX_DB_POOL": "0",
    }
    return spawn(
        f"audit_verify of {vertex.name}",
        manage(CHECKOUT, "audit_verify", "--pubkey", pem),
        log=vertex.log_dir / "audit_verify.log",
        env=base_env() | settings,
        cwd=CHECKOUT,
    )
