"""The reader of the two Redis lists that bypass Celery: that of signatures, and that of peers' letters."""

import time
from abc import ABC, abstractmethod
from concurrent.futures import ThreadPoolExecutor
from threading import Event, Thread
from typing import Any, ClassVar

import structlog
from celery.signals import worker_shutting_down

from vertex import contacts, redis_commands, shutdown
from vertex.liveness import record_if_outage

QUEUE = "sign"  # a worker reads both lists if its option `-Q` has this name
WAIT = 1.0  # seconds for which a worker waits for an entry; less than `redis_commands.TIMEOUT`
log = structlog.get_logger()


class ListReader(ABC):
    """A worker's thread that takes the entries of the list `key`, and the pool of threads that work on them.

    `also` are further commands for each round trip. The thread starts at once, so subclasses initialise this last.
    """

    name: ClassVar[str]  # of its threads
    failure: ClassVar[str]  # the log's event for an error

    def __init__(self, key: str, *also: redis_commands.Command, threads: int) -> None:
        self._key, self._also, self._ending = key, also, Event()
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix=self.name)
        self._taker = Thread(target=self._take, name=f"{self.name}-queue", daemon=True)
        self._taker.start()

    def end_with_worker(self) -> None:
        """End when the worker's shutdown begins, and let the worker wait for the pool's work."""
        worker_shutting_down.connect(lambda **_: self.end(), weak=False)
        shutdown.wait_for(self._join)

    def end(self) -> None:
        """Take no more entries."""
        self._ending.set()

    def _join(self) -> None:
        self.end()
        self._taker.join()  # its last request may still return an entry
        self._threads.shutdown()

    def put_back(self, entry: bytes) -> None:
        """Leave an entry to another worker."""
        redis_commands.send(("LPUSH", self._key, entry))

    def wait_until_free(self) -> None:
        """Leave the entries to other workers while this one can take none. By default it always can."""

    @abstractmethod
    def receive(self, entry: bytes, answers: list[Any]) -> None:
        """Give an entry to the pool. `answers` are those to the further commands."""

    def _take(self) -> None:
        while not self._ending.is_set():
            self.wait_until_free()
            if contacts.yields(QUEUE):
                self._ending.wait(WAIT)
                continue
            try:
                popped, *answers = redis_commands.send(("BLPOP", self._key, WAIT), *self._also)
                if popped and self._ending.is_set():
                    self.put_back(popped[1])
                elif popped:
                    self.receive(popped[1], answers)
            except Exception as error:
                log.exception(self.failure)
                record_if_outage(error)
                time.sleep(WAIT)
