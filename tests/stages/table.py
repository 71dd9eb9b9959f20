"""The table of stages. A stage is one process of pytest, and every test belongs to exactly one."""

from dataclasses import dataclass
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
TARGETS = ("test", "check", "long")  # `make test`, `make check` and `make check-long`


@dataclass(frozen=True, slots=True)
class Stage:
    """The tests in `paths` (below tests/), except those for which another stage has a longer path.

    * `target` runs them. The marks `check` and `long` move single tests or files to a later target.
    * `concerns` has the beginnings of the paths outside tests/ whose changes this stage tests.
    * `real` says that most of them use other processes. They get more time, and their files are on the disk.
    * `heavy` says that its long tests need all cores, so that no other stage runs beside them.
    """

    name: str
    target: str
    paths: str
    concerns: str
    real: bool = False
    heavy: bool = False


# The apps' tests run in one process and go through all layers.
APPS = "audit/ console/ keys/ keystore/ mpc/ node/ peers/ relay/ reshare/ transactions/ vertex/ wallets/ client/src/"
PROTOCOLS = "keys/signing/ keys/keygen/ keys/exports/ keys/party_lists keys/users keys/audit_head keys/expected_key"
SESSIONS = f"{PROTOCOLS} keys/calls/ keys/receipts/ keys/sessions/ keys/shares/ node/ relay/ reshare/"
PAYMENTS = "mpc/ wallets/ transactions/ keys/policies/ keys/chains/ keys/effects keys/kits/ peers/signing/"
GUIDES = "docs/openapi */api.md */errors.md */event-log.md */kits.md */recovery.md */rooms.md */tutorial.md"
BACK_ENDS = "vertex/postgres/ vertex/redis vertex/back_ends"
CALLS = f"audit/ keys/ peers/ keystore/ {BACK_ENDS} {SESSIONS}"
PACKAGING = "Dockerfile .dockerignore hatch_build manage.py deploy/ relay/compose vertex/command vertex/probe"

# Stages start in this order, so the slowest come first. Those that mostly wait alternate with those that compute.
STAGES = (
    Stage(
        "image",
        "check",
        "image",
        f"{PACKAGING} */migrations/ server/ vertex/settings vertex/variables */install.md",
        real=True,
        heavy=True,
    ),
    Stage(
        "drill",
        "long",
        "drill",
        f"*/migrations/ deploy/ keystore/ wallets/ {BACK_ENDS} */recovery.md",
        real=True,
        heavy=True,
    ),
    Stage("reshare_steps", "long", "outside_calls/test_reshare_steps.py", CALLS),
    Stage("reshare", "test", "reshare peers", APPS),
    Stage("upgrade", "check", "upgrade", f"{APPS} cluster/demo/console", real=True),
    Stage(
        "console",
        "test",
        "console audit node vertex keystore",
        f"{APPS} server/ docs/openapi */processes.md */keystore.md */event-log.md",
    ),
    Stage("vertices", "check", "vertices", f"{APPS} server/ client/ {GUIDES}", real=True),
    Stage("faults", "check", "faults", f"mpc/ peers/ keystore/ {SESSIONS}", real=True),
    Stage("keys", "test", "keys wallets", f"{APPS} */policies.md */recovery.md"),
    Stage(
        "ethereum",
        "check",
        "ethereum",
        f"{PAYMENTS} README */ethereum.md */policies.md */rules.md */signed-requests.md",
        real=True,
        heavy=True,
    ),
    Stage("rest", "test", "", "*"),
    Stage("model", "check", "reshare/model", "reshare/rule/ */lifecycle.md"),
    Stage("browser", "check", "browser", "console/ keys/accounts/ vertex/middleware docs/site/", real=True),
    Stage("outside_calls", "check", "outside_calls", f"{CALLS} wallets/"),
    Stage("mpc", "test", "mpc", "mpc/ keys/kits/ */cryptography.md */kit-format.md"),
    Stage("spreadsheet", "long", "spreadsheet", "console/toolkit/lists/ console/pages/payment_files"),
    Stage("monitoring", "check", "monitoring", "*metrics *gauges *alarms *monitoring server/counts", real=True),
    Stage("package", "check", "package deploy/charts", f"{PACKAGING} vertex/variables client/ */kubernetes.md"),
    Stage("chains", "check", "chains", f"{PAYMENTS} client/src/ */policies.md */bitcoin.md */solana.md", real=True),
    Stage("cluster", "test", "cluster", "cluster/demo/ cluster/example peers/ reshare/ console/", real=True),
    Stage("bench", "long", "bench", "cluster/bench/ relay/bench", real=True),
    Stage("fuzz", "long", "fuzz", "*views *serializers docs/openapi", real=True),
)
_OWNERS = {CHECKOUT / "tests" / path: stage for stage in STAGES for path in stage.paths.split(" ")}


def stage_of(path: Path) -> Stage:
    """Return the stage of a file or folder in tests/."""
    return next(_OWNERS[each] for each in (path, *path.parents) if each in _OWNERS)


def files_of(stage: Stage) -> list[Path]:
    """Return the test files of a stage."""
    return [file for file in sorted(CHECKOUT.glob("tests/**/test_*.py")) if stage_of(file) is stage]
