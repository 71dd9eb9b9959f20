"""Decisions that are open during the upgrade."""

import json
import secrets
from pathlib import Path

from cluster import peers
from cluster.demo.console import Operator
from tests.upgrade.checks import same, until
from tests.upgrade.installation import FourCompanies
from tests.upgrade.quorum_changes import Treasury

_KINDS = {"call", "policy_of_key", "policy_of_user", "api_key", "remove_rule", "resume_peer", "start"}


def upgrade_comparing_statements(installation, name, check):
    """Upgrade a stopped vertex. A first answer counts afterwards only if both releases compute the same statement."""
    before = _statements(installation, name, {})
    installation.migrate(name)
    kinds = sorted({question.split()[0] for question in before})
    with check(f"these kinds of decisions keep their statements: {', '.join(kinds)}"):
        same(_KINDS.difference(kinds), set())
        after = _statements(installation, name, before)
        same({each: (shown, after.get(each)) for each, shown in before.items() if after.get(each) != shown}, {})
    installation.start_again(name)


def _statements(installation, name, earlier):
    script, stored = Path(__file__).with_name("statements.py"), installation.run_dir / "statements.json"
    stored.write_text(json.dumps(earlier))
    call = f"import json, runpy; runpy.run_path({str(script)!r})['print_statements'](json.load(open({str(stored)!r})))"
    return json.loads(installation.manage(name, "shell", "-c", call).splitlines()[-1])


def approve_across_upgrade(release, old, folder, check):
    """Replace c by d, where one operator answers before the upgrade of all vertices, and the other one afterwards."""
    with FourCompanies(release, old, folder) as companies:
        peers.introduce(companies)
        key, d = Treasury(companies, callers="abc"), companies.vertex("d")
        d.stop()
        d.settings["VERTEX_TWO_PERSON"] = "1"
        companies.start_again("d")
        with check("a, b and c sign for each other, and one operator of the joiner approves the callers a and b"):
            move = key.begin("a", "reshare", parties=list("abd"), new_threshold=2)
            for name in "abc":
                key.approve(name, "move")
            until(lambda: len(key.decisions("d", "move")), 1)
            [asked] = key.decisions("d", "move")
            page = f"/console/audit/decision/{asked}/change/"
            Operator(d, approver=True).decide(page, reason="d replaces c")
            shown = peers.call(d, f"GET /decisions/{asked}")
            same((shown["state"], shown["statement"]["terms"]["callers"]), ("proposed", ["a", "b"]))
        companies.upgrade_relay()
        for name in "dabc":
            companies.upgrade(name)
        with check("the second operator's answer completes that move, and the joiner signs for b"):
            Operator(d).decide(page, reason="agreed")
            same(key.decisions("d", "move", "taken"), [asked])
            until(lambda: move()["state"], "done")
            call = key.begin("b", "sign", msg=secrets.token_hex(8), signers=["d"])
            key.approve("b", "call")
            Operator(d, approver=True).approve_next(reason="known")
            until(lambda: call()["state"], "done")
