"""The first steps of a seed's history, which create the keys and bring their reshare to an interesting point.

Consecutive seeds share an opening and a trunk of random steps, because those are the slowest parts. Each then plays a
short branch of its own.
"""

import random

from tests.reshare.ledger.sites import NAMES
from tests.reshare.simulator import backups, faults, operators, requests  # noqa: F401 - they register the steps
from tests.reshare.simulator.intrusions import theft
from tests.reshare.simulator.steps import step

SEEDS_PER_OPENING, SEEDS_PER_TRUNK = 8, 4
OLD_QUORUMS = [("ab", 2)] * 6 + [("abc", 2)] * 5 + [("abc", 3), ("aab", 2), ("abcd", 2), ("abcd", 3)]
NEW_QUORUMS = [("ad", 2), ("bd", 2)] * 2 + [
    ("ab", 2),
    ("cd", 2),
    ("abd", 2),
    ("abd", 2),
    ("abd", 3),
    ("bcd", 2),
    ("add", 3),
]
# Reshares with old holders outside the room, or a company that joins again: old quorum, new quorum and absent vertices.
ABSENCES = [("abcd", 2, "ab", "cd")] * 3 + [("abc", 2, "abC", "c")] * 2 + [("abc", 2, "abC", ""), ("abc", 2, "ad", "c")]
ABSENCES += [("abcd", 2, "abC", "cd"), ("abcd", 2, "bD", "cd"), ("abcd", 2, "ad", "bc"), ("abcd", 3, "abd", "c")]
REQUESTS = ("reshare", "reshare", "reshare", "move", "move", "move_through")


def opening(seed, drops_reports=None, has_thief=None):
    """Return a history's first steps. Some drop all reports, and some have a thief, unless the arguments decide."""
    number = seed // SEEDS_PER_OPENING
    draw = random.Random(f"opening {number}")
    kinds = {None: (*_KINDS, theft), False: _KINDS, True: [theft]}[has_thief]
    create, *steps = kinds[number % len(kinds)](draw, "ecdsa" if draw.random() < 0.1 else "ed25519")
    holders = dict(create.arguments)["holders"]
    exports = [step("back_up_shares", at=draw.choice(holders))] if draw.random() < 0.15 else []
    is_dropping = draw.random() < 0.25 if drops_reports is None else drops_reports
    return [create, *exports, *([step("drop_reports")] if is_dropping else []), *steps]


def _pending(draw, scheme):
    """Return an opening that ends with a request of any kind, before anybody has voted."""
    (holders, threshold), way = draw.choice(OLD_QUORUMS), draw.choice(REQUESTS)
    keys = draw.choice([1, 1, 1, 2] if way == "reshare" else [1, 2, 2, 3]) if scheme == "ed25519" else 1
    steps = [step("create_keys", holders=holders, threshold=threshold, scheme=scheme, keys=keys)]
    if way != "reshare":
        steps.append(step("set_places", at=NAMES, places=0))  # or the move would be complete at once
    return [*steps, random_request(draw, way, holders, threshold, keys, NAMES)]


def _advanced(draw, scheme):
    steps = _pending(draw, scheme)
    created, asked = dict(steps[0].arguments), dict(steps[-1].arguments)
    return [*steps, *_head_start(draw, created["holders"], created.get("threshold", 2), **asked)]


def _with_absences(draw, scheme):
    holders, threshold, to, absent = draw.choice(ABSENCES)
    strangers = draw.choice(["", "", "", absent[:1], absent, "a", NAMES])
    steps = [step("create_keys", holders=holders, threshold=threshold, scheme=scheme, strangers=strangers)]
    if (away := sorted(set(absent) - set(to.lower()))) and draw.random() < 0.3:
        steps.append(step("go_offline", at=away[0]))
    steps.append(step("reshare", to=to, absent=absent))
    if voters := draw.choice(["", "a", "".join(sorted(set(holders) - set(absent)))]):
        steps.append(step("approve", at=voters, what="deletion"))
    return [*steps, step("wait", seconds=draw.choice([20, 130]))]


def _with_late_party(draw, scheme):
    (holders, threshold), (to, new_threshold) = draw.choice(OLD_QUORUMS), draw.choice(NEW_QUORUMS)
    request = step("reshare", to=to, threshold=new_threshold, late=draw.choice(holders + to))
    return [step("create_keys", holders=holders, threshold=threshold, scheme=scheme), request]


def _interrupted(draw, scheme):
    """Return an opening in which a dealer dies after its promise, or is stopped before it. So the protocol fails."""
    (holders, threshold), (to, new_threshold) = draw.choice(OLD_QUORUMS), draw.choice(NEW_QUORUMS)
    request, dealer = step("reshare", to=to, threshold=new_threshold), draw.choice(holders)
    if draw.random() < 0.7:
        steps = [step("crash", at=dealer, after=draw.randint(1, 3)), request]
    else:
        slow = draw.choice([name for name in holders + to if name != dealer])
        steps = [
            step("delay", at=slow, messages="outgoing"),
            request,
            step("stop", at=dealer),
            step("deliver", at=slow),
        ]
    if draw.random() < 0.5:  # it dies between its FAILED and the destruction of what it has
        steps.append(step("crash", at=draw.choice([name for name in to if name != dealer]), after=1))
    return [step("create_keys", holders=holders, threshold=threshold, scheme=scheme), *steps, step("wait", seconds=130)]


def _half_erased(draw, scheme):
    """Return an opening in which only the new shares can save the key. Pair states matter most then."""
    first, second = draw.sample("ab", 2)  # the first one departs, or the second one's vote would wait for its proof
    to, threshold = draw.choice([(second + "d", 2)] * 3 + [(second + "dd", 3)])
    return [
        step("create_keys", holders="abc", scheme=draw.choice([scheme, "ecdsa"])),
        step("lose_disk", at="c"),
        step("reshare", to=to, threshold=threshold),
        step("approve", at=first, what="deletion"),
        step("go_offline", at=first),
        step("approve", at=second, what="deletion"),
        *draw.choice([[], [step("go_offline", at="d"), step("wait", seconds=130), step("come_back", at=first)]]),
    ]


def _parked(draw, scheme):
    """Return an opening that is aborted without one holder's vote, so that only operators can discard its shares."""
    to, threshold = draw.choice(NEW_QUORUMS)
    other, *voters = draw.sample("abc", 3)
    return [
        step("create_keys", holders="abc", scheme=scheme),
        step("reshare", to=to, threshold=threshold),
        draw.choice([step("approve", at=other, what="deletion"), step("go_offline", at=other)]),
        step("reject", at="".join(voters)),
    ]


def _superseded(draw, scheme):
    """Return an opening with two open attempts, of which the first may have a vote."""
    holders = draw.choice(["ab", "abc", "abc"])
    first, second = ({"to": to, "threshold": threshold} for to, threshold in draw.sample(NEW_QUORUMS, 2))
    at = draw.choice(holders)
    votes = draw.choice(
        [[], [step("reject", at=at)], [step("approve", at=at, what="deletion")] if "c" in holders else []]
    )
    create = step("create_keys", holders=holders, scheme=scheme)
    return [create, step("reshare", **first), *votes, step("supersede", **second)]


def _with_deleted_share(draw, scheme):
    """Return an opening in which a user has deleted a share before the reshare, whose holder then votes by itself."""
    to, threshold = draw.choice([quorum for quorum in NEW_QUORUMS if "c" not in quorum[0]])
    return [
        step("create_keys", holders="abc", scheme=scheme),
        step("delete_share", at="c"),
        step("reshare", to=to, threshold=threshold, absent="c"),
        step("wait", seconds=70),
    ]


def _with_restore(draw, scheme):
    """Return an opening in which a remaining holder loses its database, or all but the backup of its share."""
    holders, at = draw.choice(["ab", "abc"]), draw.choice("ab")
    to, threshold = draw.choice([quorum for quorum in NEW_QUORUMS if at in quorum[0]])
    create = step("create_keys", holders=holders, scheme=scheme)
    request = step("reshare", to=to, threshold=threshold)
    if draw.random() < 0.5:
        return [create, request, *failover(at, draw.choice([name for name in to if name != at]))]
    return [create, step("back_up_shares", at=at), request, step("restore_shares", at=at), step("wait", seconds=70)]


# Consecutive openings take these in turn. A run has so few openings that a random choice would leave kinds out.
_KINDS = (_pending, _interrupted, _advanced, _half_erased, _with_absences, _pending, _parked, _with_restore)
_KINDS += (_advanced, _with_deleted_share, _pending, _with_late_party, _with_absences, _superseded)


def _head_start(draw, holders, old_threshold, *, to, absent="", **_):
    """Return steps that bring some openings to a held, half-erased or rejected reshare, which random steps do late."""
    steps = [step("lose_disk", at=absent)] if absent and draw.random() < 0.6 else []
    present = sorted(set(holders) - set(absent))
    if draw.random() < 0.4:
        away = [step("go_offline", at=draw.choice(to.lower()))] if draw.random() < 0.6 else []
        return [*steps, *away, step("reject", at="".join(draw.sample(present, draw.randint(1, len(present)))))]
    if len(holders) > old_threshold and draw.random() < 0.4:
        first, second = draw.sample(present, 2) if len(present) > 1 else present * 2
        votes = [step("approve", at=name, what="deletion") for name in (first, second)]
        return [*steps, votes[0], step("go_offline", at=first), votes[1]]
    if draw.random() < 0.5:
        silent = draw.choice(to.lower())
        asker = draw.choice([name for name in present if name != silent] or present)
        return [*steps, *outage(silent, asker)]
    return steps


def outage(silent, asker, key=1):
    """Return the steps by which a vertex goes offline for long enough that another one's operators notice it."""
    look = step("look", at=asker, key=key)
    return [step("go_offline", at=silent), step("wait", seconds=130), look, step("wait", seconds=20)]


def failover(at, informer, key=1):
    """Return the steps by which receipts reach a vertex before it has noticed that its database is an older one."""
    return [step("restore_database", at=at, running=1), step("pass_receipts", at=informer, to=at, key=key)]


def random_request(draw, way, holders, old_threshold, keys, online):
    possible = [quorum for quorum in NEW_QUORUMS if set(quorum[0]) <= set(online)] or NEW_QUORUMS
    if way == "move_through":
        possible = [(to, t) for to, t in possible if len(set(to)) == len(to) and to != holders] or possible
    to, threshold = draw.choice(possible)
    absent = "".join(sorted(set(holders) - set(online)))
    leavers = sorted(set(holders) - set(to))
    if leavers and not absent and len(holders) > old_threshold and draw.random() < 0.6:
        absent = "".join(sorted(draw.sample(leavers, draw.randint(1, min(len(leavers), len(holders) - old_threshold)))))
    quorum = {"to": to, "threshold": threshold, "absent": absent}
    if way == "supersede":
        return step(way, **quorum, key=draw.randint(1, keys))
    quorum["keys"] = int("123"[:keys])
    if way == "move_through":
        return step(way, at=draw.choice([name for name in holders if name not in absent] or holders), **quorum)
    if way == "reshare" and len(holders) > old_threshold and draw.random() < 0.1:
        quorum["deletions"] = len(holders) - old_threshold + 2
    if way == "reshare" and draw.random() < 0.15:
        quorum["to"] = to[:-1] + to[-1].upper()
    return step(way, **quorum)
