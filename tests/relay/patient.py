"""The relay for tests. A long wait never runs out, so a test of waking hangs if no signal comes, on any machine."""

import runpy

from relay.wakes import Waiter

LONG_FROM = 5.0  # seconds
sleep = Waiter.sleep

if __name__ == "__main__":
    Waiter.sleep = lambda self, seconds, **more: sleep(self, 3600 if seconds > LONG_FROM else seconds, **more)
    runpy.run_module("server", run_name="__main__")
