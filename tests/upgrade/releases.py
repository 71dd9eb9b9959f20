"""The releases, how each starts its processes, and what it lacks.

A new release needs a line in `RELEASES`. If its client has other names, it also needs a class in `program/dialects.py`.
"""

from dataclasses import dataclass, replace

from tests.upgrade.checkout import Unavailable, git, resolve


@dataclass(frozen=True)
class Release:
    """A released commit. `relay` and `web` are arguments of Python, in which `{port}` and `{fd}` are replaced.

    * `dialect`: the class of `program/dialects.py` that calls its client.
    * `queues`: the `-Q` of its worker.
    * `seals`: whether it has the command `audit_seal`.
    * `has_peers`: whether it has cards, requests through one vertex, and Ethereum payments.
    * `has_ledger`: whether it has the ledger of old shares, and files of receipts.
    * `states_callers`: whether its plans have each vertex's callers, which today's decisions show.
    * `holds_confirmations`: whether it asks the new holders for proofs before it votes.
    * `asks_about_backups_later`: whether its console leaves the statement about backups to a decision of its own.
    * `asks_before_dealing`: whether its operators must approve a reshare in a room.
    * `has_strict_proofs`: whether its receipts rule out copies of keystores, and its verifier needs cards.
    * `unlocked`: packages that it needs although its requirements.lock lacks them, as lines of that file.
    """

    commit: str
    dialect: str = "Decisions"
    relay: str = "-m server relay --port {port} --patience 1"
    web: str = "-m server web --fd {fd} --patience 5"
    queues: str = "sign,protocol,life,webhooks"
    seals: bool = True
    has_peers: bool = True
    has_ledger: bool = True
    states_callers: bool = True
    holds_confirmations: bool = True
    asks_about_backups_later: bool = True
    asks_before_dealing: bool = True
    has_strict_proofs: bool = True
    unlocked: str = ""


_BEFORE_0_8 = {"asks_before_dealing": False, "has_strict_proofs": False}
_BEFORE_0_6 = _BEFORE_0_8 | {"holds_confirmations": False}
_BEFORE_0_4 = _BEFORE_0_6 | {"asks_about_backups_later": False}
_BEFORE_0_3 = _BEFORE_0_4 | {"has_ledger": False, "states_callers": False}
RELEASES = (
    Release(
        "24741f1",
        dialect="Approvals",
        relay="-m uvicorn relay.asgi:application --host 127.0.0.1 --port {port} --no-access-log"
        " --timeout-keep-alive 75 --timeout-graceful-shutdown 1",
        web="-m gunicorn vertex.wsgi --bind fd://{fd} --config python:vertex.serving --worker-class gthread"
        " --workers 1 --threads 64 --keep-alive 75 --timeout 120 --graceful-timeout 5 --no-control-socket",
        queues="sign,protocol,life",
        seals=False,
        has_peers=False,
        **_BEFORE_0_3,
        # kombu imports this package. The pin is that of the release's requirements-dev.lock.
        unlocked="packaging==26.3 --hash=sha256:94edc256424af38762eb31306eed28beb9f0efc50a8837492c9d6fd6004aed79"
        " --hash=sha256:d7193f7c8e4e93f444fde0262bf90af30e16fa0ad0ad44cb553c87339b23cd1c\n",
    ),
    Release("15820cbd", has_peers=False, **_BEFORE_0_3),  # 0.1.0, like the first
    Release("c41db5d5", **_BEFORE_0_3),  # 0.2.0
    Release("5fced2a8", **_BEFORE_0_4),  # 0.3.0
    Release("828711d7", **_BEFORE_0_6),  # 0.4.0
    Release("2caa21e6", **_BEFORE_0_6),  # 0.5.0
    Release("6f49ea23", **_BEFORE_0_8),  # 0.6.0
    Release("88b939e2", **_BEFORE_0_8),  # 0.7.0
    Release("0ade1e86"),  # 0.8.0
)


def release_of(commit):
    """Return the release with this commit. Any other commit is started like the last release before it."""
    full = resolve(commit)
    for release in RELEASES:
        if full.startswith(release.commit):
            return release
    for release in reversed(RELEASES):
        if git("merge-base", "--is-ancestor", resolve(release.commit), full).returncode == 0:
            return replace(release, commit=full[:8])
    known = ", ".join(release.commit for release in RELEASES)
    raise Unavailable(f"{commit} is not a release: name one of {known}, or a later commit")
