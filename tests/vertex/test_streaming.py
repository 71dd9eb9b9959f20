"""Tests of answers that `web` computes while it sends them."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.long

# It has its own process, because importing `vertex.asgi` changes Django's signals and the garbage collector.
PROGRAM = """
import asyncio, contextlib
from django.http import StreamingHttpResponse
from vertex import asgi

async def ask(case):
    steps, events = [], asyncio.Queue()
    events.put_nowait({"type": "http.request", "body": b"", "more_body": False})

    def pieces():
        for number in range(1000 if case == "leaves" else 2):
            steps.append("made")
            yield b"row"
        if case == "fails":
            raise OSError

    def django(environ, start_response):
        start_response("200 OK", [])
        return StreamingHttpResponse(pieces())

    async def send(event):
        if event["type"] == "http.response.body":
            steps.append("sent" if event.get("more_body") else "end")
            if case == "leaves":
                events.put_nowait({"type": "http.disconnect"})
                await asyncio.sleep(0)

    asgi.django = django
    scope = {"method": "GET", "raw_path": b"/", "query_string": b"", "http_version": "1.1", "scheme": "http"}
    with contextlib.suppress(OSError):
        await asgi.application(scope | {"server": ("a", 1), "client": ("b", 1), "headers": []}, events.get, send)
    print(case, *steps)

for case in ("reads", "leaves", "fails"):
    asyncio.run(ask(case))
"""


def test_pieces_are_made_as_the_client_reads_and_a_failed_answer_has_no_end() -> None:
    lines = subprocess.check_output([sys.executable, "-c", PROGRAM], text=True).splitlines()
    assert lines == ["reads made sent made sent end", "leaves made sent", "fails made sent made sent"]
