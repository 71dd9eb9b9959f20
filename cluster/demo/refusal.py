"""The steps of `vertex demo --all` in which a joiner loses its new share, so that no old share may be erased."""

from vertex_client.answers import Reshare

from cluster.cluster import Cluster
from cluster.demo.client import approve_and_reshare, quorum_of, states, until
from cluster.demo.console import Operator
from cluster.demo.rooms import Wallet
from cluster.demo.story import Story, check


def refused_erasure(story: Story, cluster: Cluster) -> None:
    """Reshare a 2-of-2 key from A and C to A and D, whose keystore loses the new share before the confirmation."""
    with quorum_of(cluster, "savings") as quorum:
        with story.step("D joins a 2-of-2 key, and its keystore loses the new share") as show:
            wallet = Wallet(quorum, quorum.keygen("ecdsa", 2, ["a", "c"]))
            data_keys = cluster.vertex("d").keystore / "keys"
            earlier = set(data_keys.iterdir())
            moved = approve_and_reshare(quorum, wallet.key, ["a", "d"], 2)

            def view(name: str = "a") -> Reshare:
                return quorum.vertices[name].reshare(moved.rid)

            until(lambda: view().stored == 2 and view("d").stored == 2, "both new shares are stored")
            # The oldest new file is the identity key, without which D would fall silent instead of reporting the loss.
            for file in sorted(set(data_keys.iterdir()) - earlier, key=lambda file: file.stat().st_mtime_ns)[1:]:
                file.unlink(missing_ok=True)
            until(lambda: "share_missing" in view().alarms, "A knows that D's share is missing")
            show("D reports its share as missing")

        with story.step("A's operator confirms the deletion, but the erasure is refused") as show:
            operators = {name: Operator(cluster.vertex(name)) for name in "ac"}
            pages = {name: operator.deletion_page(view(name).reshare_id) for name, operator in operators.items()}
            operators["a"].decide(pages["a"], reason="the quorum changes")
            until(lambda: view().held == "confirmation", "the confirmation is held")
            check(states(quorum, moved.old) == {"retiring"}, "an old share is gone")
            show("the confirmation is held: erasing now would destroy the key")
            for name, operator in operators.items():
                operator.decide(pages[name], reason="D has lost its share", decision="reject")
            until(lambda: states(quorum, moved.old) == {"active"}, "the old shares are in use again")
            show(f"the operators reject the change, and {wallet.pay(['a', 'c'])}")
