"""`python -m tests.bench.attacked`: the time of signatures during attacks, compared with that during harmless calls."""

import tempfile
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from cluster.bench.figures import Figure, quantile
from tests.vertices.attackers import SECONDS, SLOW, attackable, attacks, new_parties, repeated
from tests.vertices.outside import new_user, sign

WARM_UP = 3  # seconds between the start of the attacks and the measurement
ROUNDS = 2  # each has attacks, and then equally many harmless calls
CALM = 10  # clients that make the harmless calls
BAR = 2.0


def signing_times(parties, seconds):
    """Sign again and again, and return the duration of each signature."""
    times, end = [], time.monotonic() + seconds
    while (begun := time.monotonic()) < end:
        sign(parties)
        times.append(time.monotonic() - begun)
    return times


def slowdown(signers, attackers, harmless_call):
    """Return how many times as long signatures take (p95) during attacks as during harmless calls."""
    harmless, beside_attacks = [], []
    for _ in range(ROUNDS):
        with repeated(attackers) as made:
            signing_times(signers, WARM_UP)
            beside_attacks += signing_times(signers, SECONDS - WARM_UP)
            calls = len(made) + 4 * SLOW
        with repeated([harmless_call] * CALM, CALM * SECONDS / calls):
            harmless += signing_times(signers, SECONDS - WARM_UP)
    return quantile(beside_attacks, 0.95) / quantile(harmless, 0.95)


def main():
    with tempfile.TemporaryDirectory() as folder, attackable(Path(folder)) as (cluster, silent), ExitStack() as stack:
        bob, _ = new_user(cluster.vertices[0].url, cluster.vertices[0].admin_token)
        harmless_call = partial(bob.call, "POST /create-room", {"room_size": 2})
        ratio = slowdown(new_parties(cluster), attacks(cluster, silent, stack), harmless_call)
        Figure("sign p95 ratio under attack", ratio, "", BAR).show()


if __name__ == "__main__":
    main()
