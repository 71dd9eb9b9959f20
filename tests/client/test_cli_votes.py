"""Tests of what `confirm` and `abort` report about a vote that a vertex has accepted."""

import pytest

from tests.client.vertices import ADMIN_TOKEN, Cluster, party, refusal, reshare

RID = "ab" * 32
VOTES = [("confirm", "confirm-deletion", "confirmed"), ("abort", "abort", "aborted")]


@pytest.mark.parametrize(("command", "route", "vote"), VOTES)
def test_vote_reads_the_reshare_as_admin_because_it_may_be_another_users(run, command, route, vote):
    view = reshare([party("id-a", "remaining", here=True, vote=vote)])
    cluster = Cluster(a={f"/reshares/{RID}": view, f"/reshares/{RID}/{route}": view})
    assert run(cluster, command, RID, "a", input="y\n").exit_code == 0
    assert [request.headers["Authorization"] for request in cluster.memories["a"].requests] == [ADMIN_TOKEN] * 3


@pytest.mark.parametrize(("command", "route", "vote"), VOTES)
def test_accepted_vote_is_reported_although_the_progress_cannot_be_read(run, command, route, vote):
    view = reshare([party("id-a", "remaining", here=True, vote=vote)])
    cluster = Cluster(a={f"/reshares/{RID}": refusal(403, "access_denied"), f"/reshares/{RID}/{route}": view})
    ran = run(cluster, command, RID, "a", "--yes")
    assert (ran.exit_code, ran.stdout.splitlines()[0], "access_denied" in ran.stdout) == (0, "a: accepted", True)


def test_vote_is_not_called_uncast_if_its_vertex_cannot_be_read(run, monkeypatch):
    monkeypatch.setattr("vertex_client.cli.reshares.CAST_WITHIN", 0)
    view = reshare([party("id-a", "remaining", here=True, vote=None)])
    cluster = Cluster(a={f"/reshares/{RID}": refusal(403, "access_denied"), f"/reshares/{RID}/abort": view})
    ran = run(cluster, "abort", RID, "a", "--yes")
    assert (ran.exit_code, "a: accepted" in ran.stdout, "not cast yet" in ran.stdout) == (0, True, False)
