"""Random histories of refreshes and reshares with automatic backups, crashes, and full or missing directories.

`SIMULATE_BACKUPS=FIRST:COUNT` plays other seeds.
"""

import os
from random import Random

import pytest

from audit.holdings import standing
from reshare.backups import keeper, replacement
from tests.reshare.ledger.sites import NAMES
from tests.reshare.simulator.backup_files import Directories
from tests.reshare.simulator.runner import Ending
from tests.reshare.simulator.steps import parse, step

pytestmark = [pytest.mark.long, pytest.mark.timeout(0)]
OPENING = [step("create_keys", holders="abc")]
LOST_KEY = "the files no longer recover a key"


def fault(random):
    at = random.choice(NAMES)
    weights = {
        step("fill_directory", at=at): 4,
        step("unmount_directory", at=at): 3,
        step("crash_in_backups", at=at, after=random.randint(1, 16)): 5,
        step("crash", at=at, after=random.randint(5, 25)): 1,
        step("delay", at=at, messages=random.choice(["incoming", "outgoing"])): 1,
        step("back_up_database", at=at): 1,
        step("restore_database", at=at): 1,
    }
    return random.choices(list(weights), list(weights.values()))[0]


def history(seed):
    """Yield three changes of the key, with faults before each, and most of them repaired afterwards."""
    random, holders = Random(seed), "abc"
    yield step("enable_backups", at=random.choice(["abcd", "abcd", "abc", "abd", "ab", "a"]))
    for _ in range(3):
        yield from (fault(random) for _ in range(random.randint(1, 3)))
        if random.random() < 0.6:
            yield step("refresh")
        else:
            new = "".join(sorted(random.sample(NAMES, 3)))
            yield step("reshare", to=new, threshold=random.choice([2, 2, 3]))
            yield from (step("approve", at=name, what="deletion") for name in holders)
            holders = new
        yield step("let_backups_run", seconds=random.choice([0, 70, 400]))
        for name in NAMES:
            yield from (step("deliver", at=name), step("come_back", at=name), step("start", at=name))
            yield from [step("fix_directory", at=name)] if random.random() < 0.4 else ()
        yield step("enable_backups", at=random.choice(NAMES))
    yield step("end_backup_faults")


@pytest.fixture
def play(private_simulator, monkeypatch):
    directories = Directories(private_simulator.world, monkeypatch)

    def checked(steps):
        for each in steps:
            yield each
            directories.check()

    def play(steps):
        directories.reset()
        return private_simulator.play(OPENING, lambda: checked(steps), ending=Ending.NONE)

    play.seen = directories.seen
    return play


def test_files_always_recover_the_key_and_the_ledger_lists_them(play):
    first, count = map(int, os.environ.get("SIMULATE_BACKUPS", "0:4").split(":"))
    for seed in range(first, first + count):
        outcome = play(history(seed))
        assert outcome.violations == {}, "\n".join([f"seed {seed}", *map(str, outcome.steps)])
        print(f"after seed {seed}: {dict(play.seen)}", flush=True)
    assert all(play.seen[name] for name in ("deletions", "crashes in a pass", "failed writes", "missing directories"))


FULL_DIRECTORIES = (
    "enable_backups at=abc\nfill_directory at=b\nfill_directory at=c\nrefresh\nlet_backups_run seconds=400"
)


@pytest.mark.parametrize("names", ["abc", "a"])
def test_files_follow_a_vertex_that_renews_its_identity(play, private_simulator, names):
    waits = "let_backups_run seconds=70\n"
    script = f"enable_backups at={names}\nrenew at=a\naccept_cards at=bcd\n{waits * 2}approve_renewal at=abc\n"
    assert play(parse(f"{script}{waits * 4}expect_renewal at=a state=done\nend_backup_faults")).violations == {}
    for name in "abc":
        private_simulator.world.enter(name)
        files = standing().filter(kind="automatic").values_list("is_old", "file_state")
        assert list(files) == [(False, "readable")] * len(names)
    assert play.seen["old files left"] == 0


def test_deleting_on_the_strength_of_ones_own_new_file_is_found(play, monkeypatch):
    script = parse(FULL_DIRECTORIES.replace("at=abc", "at=ab"))
    assert play(script).violations == {}
    monkeypatch.setattr(replacement, "_never_had_threshold", lambda *arguments: True)
    assert list(play(script).violations) == [LOST_KEY]


def test_counting_a_file_that_was_not_read_back_is_found(play, monkeypatch):
    monkeypatch.setattr(replacement, "_counts", lambda state, *serials: state in ("pending", "readable"))
    assert list(play(parse(FULL_DIRECTORIES)).violations) == [LOST_KEY]


def test_declaring_a_deletion_that_did_not_happen_is_found(play, monkeypatch):
    monkeypatch.setattr(keeper.BackupDirectory, "delete", lambda directory, name: None)
    script = parse("enable_backups at=abc\nrefresh\nlet_backups_run")
    assert list(play(script).violations) == ["a file is missing from a ledger"]
