"""Test of a change of quorum between four companies, in a browser. VERTEX_PICTURES=<directory> keeps screenshots."""

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import Browser

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from cluster.vertex import Vertex
from tests.browser.companies import Access, Mail, Program, company, run


def access_to(vertex: Vertex) -> Access:
    """Return what a company gets of its vertex: its operators' passwords, and not even its admin token."""
    people = (vertex.admin_user, vertex.admin_password), (vertex.approver_user, vertex.approver_password)
    return Access(vertex.name, vertex.url, *people)


@pytest.fixture
def mail() -> Mail:
    pictures = Path(kept) if (kept := os.environ.get("VERTEX_PICTURES")) else None
    return Mail(("a", "b", "c", "d"), pictures)


@pytest.fixture
def programs(browser: Browser, mail: Mail, tmp_path: Path) -> Iterator[list[Program]]:
    """The programs of four companies. Their vertices have servers of their own, because another cluster may run."""
    with (
        closing(EmbeddedServers(tmpfs=True)) as servers,
        Cluster(4, tmp_path, servers=servers, settings={"VERTEX_TWO_PERSON": "1"}, say=print) as cluster,
    ):
        yield [company(access_to(vertex), browser.new_context, mail) for vertex in cluster.vertices]


def test_companies_replace_one_of_them_and_sign_with_the_same_public_key(programs: list[Program], mail: Mail) -> None:
    run(programs)
    assert mail.signers == ["c", "d"]
    assert (sorted(mail.public_keys), len(set(mail.public_keys.values()))) == (["a", "b", "c", "d"], 1)
    assert len([heading for heading in mail.approvals if "new peer" in heading]) == 8
    assert mail.problems == []
