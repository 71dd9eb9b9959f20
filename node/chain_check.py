"""The check of the chains' nodes. It names a node by its chain, because its URL is a secret."""

from collections.abc import Iterator

from django.conf import settings

from wallets.ethereum.node import Node, NodeRefused, NodeUnavailable
from wallets.models import FinalizingChain

SECONDS = 5


def wrong_nodes() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each node that doesn't answer with the id of its chain."""
    nodes = sorted(settings.VERTEX_ETHEREUM_NODES.items())
    questions = {chain: Node(chain, url).ask("eth_chainId", seconds=SECONDS) for chain, url in nodes}
    for chain, question in questions.items():
        entry = f"the entry {chain}= in VERTEX_ETHEREUM_NODES"
        try:
            reported = question.number()
        except NodeUnavailable as error:
            yield str(error), f"check that the node runs, and {entry}"
        except NodeRefused as error:
            yield f"the node of chain {chain} refused eth_chainId: {error.message!r}", f"check the key in {entry}"
        else:
            if reported != chain:
                yield f"the node of chain {chain} serves chain {reported}", f"correct {entry}"


def nodes_without_finality() -> Iterator[tuple[str, str]]:
    """Yield the fault and its remedy for each node that lacks the finalized blocks for which payments wait."""
    nodes = settings.VERTEX_ETHEREUM_NODES
    for chain in FinalizingChain.objects.filter(chain__in=nodes).values_list("chain", flat=True):
        try:
            block = Node(chain, nodes[chain]).ask("eth_getBlockByNumber", "finalized", False, seconds=SECONDS).answer()
        except NodeRefused:
            block = None
        except NodeUnavailable:  # `wrong_nodes` names that
            continue
        if block is None:
            fault = f"the node of chain {chain} no longer reports a finalized block, so no payment becomes final"
            yield fault, "wait until it has synchronized, or use a node that knows the tag `finalized`"
