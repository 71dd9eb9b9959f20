"""The demo's last step: an auditor checks A's proof of the move, with nothing but the companies' cards."""

import subprocess
import sys
from pathlib import Path

from vertex_client import Vertex

from cluster.cluster import Cluster
from cluster.demo.client import PATIENCE
from cluster.demo.story import Story, check

_PACKAGES = Path(__file__).resolve().parents[2]


def cards_of(cluster: Cluster) -> str:
    """Return the card of each vertex, one a line."""
    cards = ""
    for vertex in cluster.vertices:
        with Vertex(vertex.url, admin_token=vertex.admin_token) as admin:
            cards += f"{admin.card().card}\n"
    return cards


def findings_in(report: str) -> list[str]:
    """Return a report's lines, except those that say whose cards were used."""
    return [line for line in report.splitlines() if not line.startswith("Cards: ")]


def verify_report(story: Story, cluster: Cluster, *, move_id: str, cards: str, folder: Path) -> None:
    """Save the proof, the cards and the page in `folder`, and run the verifier in a process of its own."""
    with story.step("An auditor verifies A's report offline, with the companies' cards") as show:
        a, folder = cluster.vertex("a"), folder.resolve()
        with Vertex(a.url, admin_token=a.admin_token) as admin:
            report = admin.report(move_id=move_id)
        for name, text in {"proof.jsonl": report.proof, "cards.txt": cards, "report.html": report.page}.items():
            (folder / name).write_text(text, encoding="utf-8")
        files = [str(folder / "proof.jsonl"), "--cards", str(folder / "cards.txt")]
        command = [sys.executable, "-m", "reshare.verify_moves", *files]
        done = subprocess.run(command, cwd=_PACKAGES, capture_output=True, text=True, timeout=PATIENCE, check=False)
        check(done.returncode == 0, f"the verifier rejected the proof: {done.stdout}{done.stderr}")
        check(findings_in(done.stdout) == findings_in(report.text), "the verifier's report differs from A's")
        show("each vertex has declared that its keystore is never copied or snapshotted")
        show("vertex verify_moves proof.jsonl --cards cards.txt")
        reshare = [part for part in done.stdout.split("\n\n") if part.startswith("Reshare")][-1]
        for line in (*reshare.splitlines(), report.verdict):
            show(line)
