"""The relay for tests. A long wait never runs out, so a test of waking hangs if no signal comes, on any machine.

The file that WAITING names has one byte for each request in a long wait.
"""

import os
import runpy

from relay.wakes import Waiter

LONG_FROM = 5.0  # seconds
sleep, waiting = Waiter.sleep, set()


async def sleep_until_woken(self, seconds, **more):
    if seconds <= LONG_FROM:
        return await sleep(self, seconds, **more)
    waiting.add(self)
    os.truncate(os.environ["WAITING"], len(waiting))
    try:
        return await sleep(self, 3600, **more)
    finally:
        waiting.remove(self)
        os.truncate(os.environ["WAITING"], len(waiting))


if __name__ == "__main__":
    Waiter.sleep = sleep_until_woken
    runpy.run_module("server", run_name="__main__")
