"""The story of a key that loses two of three vertices. At each step, the pages say what really exists."""

import html
import re
from collections import defaultdict
from functools import partial
from itertools import combinations

import pytest
from coincurve import PublicKey

from tests.vertices.outside import until

pytestmark = pytest.mark.long  # in CI, tests/reshare/ledger/test_losses.py has a recovery in one process
THRESHOLD = 2
IF_FOUND = "If someone finds the lost shares or copies, they could sign"
TOO_LITTLE = "but too few to sign."


class Truth:
    """The shares of `$KEY` that exist: in running vertices, on the disks of lost ones, and in b's backup.

    A share is its generation's id and its company's name.
    """

    def __init__(self, reader):
        self.reader, self.cluster, self.disks = reader, reader.cluster, set()
        self.backup = self.stored("b", "active")

    def stored(self, name, state="%"):
        query = f"SELECT gid FROM keys_keyshare WHERE sealed_share IS NOT NULL AND state LIKE '{state}'"
        return {(gid, name) for gid in self.cluster.column(name, query)}

    def lose(self, name):
        self.disks |= self.stored(name)
        self.cluster.destroy_vertex(name)

    def figures(self):
        """Return what the API should answer."""
        names = [vertex.name for vertex in self.cluster.vertices]
        backups = self.backup if (self.reader.folder / "b.backup").exists() else set()
        waiting = set().union(*(self.stored(name, "quarantined") for name in names))
        present = {name for _, name in set().union(*map(self.stored, names)) - waiting}
        generations = defaultdict(set)
        for gid, name in self.disks | backups | waiting:
            generations[gid].add(name)
        return {
            "could_sign": any(len(each) >= THRESHOLD for each in generations.values()),
            "by_shares": _survived(present, set()),
            "lost_vertices": _survived(present, {name for _, name in backups}),
            "backups": len(backups),
        }

    def faults(self, name, sentences, never):
        """Return a vertex's wrong figures with their true values, and the missing or wrong sentences of its page."""
        people = self.cluster.people(name)
        ledger = people.call(f"GET /keys/{self.reader.variables['KEY']}/ledger")
        shown, page = ledger | (ledger["survives"] or {}), text_of(people.approver.key_page(ledger["key_id"]))
        figures = [
            (field, shown.get(field), true) for field, true in self.figures().items() if shown.get(field) != true
        ]
        faults = [*figures, *(x for x in sentences if x not in page), *(x for x in never if x in page)]
        return f"{name}: {faults}\n{page}" if faults else ""

    def check(self, names, *sentences, never=()):
        """Wait until the letters have arrived that make these vertices' figures and pages of the key true."""
        for name in names:
            until(partial(self.faults, name, sentences, never), "", pause=1)


def _survived(present, backed_up):
    """Return how many of the present holders may be lost, whichever they are."""

    def survives(number):
        return all(len(present - set(lost) | backed_up) >= THRESHOLD for lost in combinations(present, number))

    return max(filter(survives, range(len(present) + 1)), default=0)


def text_of(page):
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", page)).split())


def restore_b(reader, truth):
    cluster, b = reader.cluster, reader.cluster.vertex("b")
    truth.lose("b")
    truth.lose("c")
    with reader.part("Too few holders are left"):
        reader.type(2)
    truth.check("a", "2 of its 3 vertices are recorded as lost", "can't sign now, but its backups", IF_FOUND)
    with reader.part("Restore a share"):
        cluster.set_up_again(b)
        reader.type(2)
        cluster.accept_cards("ba")
        reader.type(fails=True)
        reader.type(2)
        cluster.people("b").attach_policy(reader.variables["KEY"])
        reader.type(2)
    check_restored(truth)


def check_restored(truth, *more):
    lost = (
        "1 of its 3 vertices is recorded as lost",
        "can't sign until it gets new shares",
        "can't survive another loss",
    )
    truth.check("ab", *lost, IF_FOUND, *more, never=["survives the loss of", "can survive the loss of"])


def approve_move(cluster, names):
    for people in map(cluster.people, names):
        people.approve(decision := people.next_decision("move"))
        assert people.call(f"GET /decisions/{decision['decision_id']}")["state"] == "taken"


def have_move_rejected(reader, truth):
    def decide():
        approve_move(reader.cluster, "ab")
        d = reader.cluster.people("d")
        d.call(f"POST /decisions/{d.next_decision('move')['decision_id']}/reject", {"reason": "not yet"})

    assert "reject" in reader.run("a", "vertex-client move --from c --to d --absent", fails=True, meanwhile=decide)
    assert reader.cluster.people("b").waiting() == [], "nobody is asked to destroy the backup"
    reader.run("offline", "vertex kit check-backup b.backup --backup-key backup.key")
    check_restored(truth)


def move(reader, truth):
    def decide():
        approve_move(reader.cluster, "abd")
        reader.cluster.people("b").next_decision("backups_destroyed")
        assert all(truth.stored(name, "quarantined") for name in "abd"), "the new shares come first"
        check_restored(truth, "refuse to sign with them, but a thief with any 2 of them could.")
        with reader.part("Destroy the old backups"):
            reader.type(2, meanwhile=lambda: None)
            reader.type()

    with reader.part("Reshare the keys"):
        assert "old backups are destroyed" in reader.type(meanwhile=decide)
    with reader.part("Finish"):
        signature = bytes.fromhex(reader.type().split()[-1])
        assert PublicKey(bytes.fromhex(reader.variables["KEY"])).verify(signature, b"hello")
        reader.type()


def destroy_old_keystore(reader, truth):
    truth.check("abd", "An old quorum could still sign", never=[TOO_LITTLE])
    truth.disks -= truth.backup
    b = reader.cluster.people("b")
    [old] = b.call(f"GET /keys/{reader.variables['KEY']}/ledger")["generations"]
    [original] = [holding for holding in old["holdings"] if holding["here"]]
    b.call(f"POST /ledger/{original['holding_id']}/destroyed", {})
    reader.cluster.approve_all()
    survives = "With shares alone, this key survives the loss of 1 of its 3 vertices. Losing 2 vertices loses the funds"
    truth.check("abd", survives, TOO_LITTLE, "lost with its vertex", never=["Backups can restore", "enough to sign"])


def show_an_auditor(reader, last_card_of_c):
    cards = [last_card_of_c, *(reader.cluster.people(name).call("GET /card")["card"] for name in "abd")]
    (reader.folder / "cards.txt").write_text("\n".join(cards))
    [old_digits] = re.findall("^digits (.*)", (reader.folder / "b-old.card").read_text(), re.MULTILINE)
    with reader.part("Show an auditor"):
        reader.type()
        assert old_digits in reader.type(fails=True).splitlines()[0]
        assert reader.status == 1
        reader.type(fails=True)
        assert reader.status == 4


# These vertices run plain Celery workers, so the overview rightly asks for their restart.
UNFINISHED = 'under way|being replaced|"Look: (?!Erased secrets may still be in memory)[^"]*'


def test_key_outlives_two_lost_vertices_and_a_rejected_move_and_the_pages_are_true_throughout(reader):
    cluster, truth = reader.cluster, Truth(reader)
    survives = "With shares alone, this key survives the loss of 1 of its 3 vertices. Backups can restore 1 of them."
    truth.check("abc", survives, TOO_LITTLE, never=["left at"])
    card_of_c = cluster.people("c").call("GET /card")["card"]
    restore_b(reader, truth)
    with reader.part("Add the new peer"):
        cluster.add_vertex()
        reader.type(2)
        cluster.accept_cards("bd", "da", "db")
    have_move_rejected(reader, truth)
    move(reader, truth)
    destroy_old_keystore(reader, truth)
    show_an_auditor(reader, card_of_c)
    for name in "abd":
        overview = cluster.people(name).approver
        until(
            lambda overview=overview: re.findall(UNFINISHED, overview._get("/console/")),
            [],
            pause=1,
        )
        assert cluster.people(name).waiting() == []
    # The event `audit.log_replaced` shows that a has compared the heads of b's two event logs.
    about_logs = "SELECT action FROM audit_event WHERE action ~ '^audit.(head_conflict|cut|log_replaced)'"
    until(lambda: cluster.column("a", about_logs), ["audit.log_replaced"])
    assert {action for name in "abd" for action in cluster.column(name, about_logs)} == {"audit.log_replaced"}
