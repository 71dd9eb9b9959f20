"""The approval of a reshare in a cluster where some vertices need two operators, so that no token suffices."""

from cluster.demo.console import Operator, _Page
from tests.vertices.outside import approve_reshare


def approval_at(cluster):
    """Return a replacement for `approve_reshare` at this cluster's vertices."""

    def approve(old, new, threshold):
        for party in old:
            [vertex] = [each for each in cluster.vertices if each.url == party.user.url]
            if vertex.settings["VERTEX_TWO_PERSON"] == "0":
                approve_reshare([party], new, threshold)
            else:
                _approve_in_console(vertex, party, new, threshold)

    return approve


def _approve_in_console(vertex, party, new, threshold):
    first, path = Operator(vertex), f"/console/keys/keyshare/{party.key_id}/approve-reshare/"
    quorum = {"keygen_ids": " ".join(each.keygen_id for each in new), "new_threshold": threshold}
    shown = first._client.post(path, data=_Page(first._get(path)).forms["request"] | quorum).raise_for_status()
    if "confirm" in _Page(shown.text).buttons["decide"]:  # otherwise an earlier approval is still unused
        for operator in (first, Operator(vertex, approver=True)):
            operator.decide(shown.url.path, reason="as agreed")
