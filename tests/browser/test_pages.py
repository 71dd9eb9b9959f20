"""Test of every page of the console, on a phone and on a wide screen. VERTEX_PICTURES=<directory> keeps screenshots."""

import os
from pathlib import Path

from playwright.sync_api import Browser

from cluster.cluster import Cluster
from tests.browser.pages import Walk, fill


def test_every_page_fits_and_obeys_its_security_policy(browser: Browser, cluster: Cluster) -> None:
    fill(cluster.vertices)
    kept = os.environ.get("VERTEX_PICTURES")
    pictures = Path(kept) if kept else None
    if pictures is not None:
        pictures.mkdir(parents=True, exist_ok=True)
    for dark in (False, True) if pictures is not None else (False,):
        walk = Walk(browser, cluster.vertices[0], pictures, dark)
        walk.run()
        assert walk.problems == []
