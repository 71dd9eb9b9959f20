"""Tests of the SIEM recipes in docs/reference/event-log.md against the lines that `listen` posts.

No SIEM runs. The rules and defaults are those of Splunk's props.conf.spec and of Elasticsearch's mapping reference.
"""

import json
import re
from configparser import ConfigParser
from datetime import datetime
from fnmatch import fnmatch
from pathlib import Path

import pytest

from audit import chain, passkeys
from audit.models import Event
from keys.accounts import operators
from node.siem import BATCH_BYTES, _lines
from tests.audit.logged import append
from tests.audit.shown import ready_deletion
from tests.decided import decide
from tests.keys.accounts.authenticator import Authenticator
from tests.reshare.full_disk import new_operator

PAGE = (Path(__file__).parents[2] / "docs/reference/event-log.md").read_text()
LONGEST_TERM = 32_766  # bytes; Lucene rejects the whole document if it has a longer one


def block(language):
    [found] = re.findall(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)
    return found


@pytest.fixture
def body(db, settings):
    """A post with a passkey's registration and approval, and events that are long, deep, or contain another time."""
    settings.VERTEX_TWO_PERSON, settings.VERTEX_NAME = True, "Société A"
    operator = new_operator()
    device = Authenticator("https://localhost")
    operators.passkey_add(operator, name="laptop", credential=device.credential)
    answer = device.answer({"challenge": "A" * 43, "rpId": "localhost"})
    proof = passkeys.answered("https://localhost", [device.credential], bytes(32), answer)
    decide("deletion", ready_deletion().pk, f"operator:{operator.username}", proof=proof, acknowledged=True)
    append(1, text="x" * 65_000)
    append(2, head={"seq": 1, "time": "2020-01-02T03:04:05.000006+00:00", "vertex": "b"}, reason="two\r\nlines")
    depth = chain._MAX_DEPTH - 3  # the line, its data and the innermost value count too
    append(3, deep=json.loads('{"a":' * depth + "1" + "}" * depth))
    return b"".join(_lines([event.entry for event in Event.objects.order_by("seq")], BATCH_BYTES)).decode()


def test_splunk_gets_each_event_whole_and_with_its_own_time(body):
    files = ConfigParser(interpolation=None)
    files.read_string(block("ini"))
    props = files[re.search(r"sourcetype=([\w:]+)", PAGE)[1]]
    assert (props["SHOULD_LINEMERGE"], props["KV_MODE"]) == ("false", "json")
    time_format = props["TIME_FORMAT"].replace("%6N", "%f").replace("%:z", "%z")
    lines = re.split(props["LINE_BREAKER"], body)[:-1:2]
    for line, event in zip(lines, Event.objects.order_by("seq"), strict=True):
        stored = line[: props.getint("TRUNCATE", 10_000) or None]
        assert json.loads(stored[: files.getint("kv", "maxchars", fallback=10_240)])["data"] == event.data
        after_prefix = stored[re.search(props["TIME_PREFIX"], stored).end() :]
        time = after_prefix[: props.getint("MAX_TIMESTAMP_LOOKAHEAD")]
        assert datetime.strptime(time, time_format) == event.time  # noqa: DTZ007  the format has %z


def leaves(value, path=()):
    """Yield the keys that lead to each plain value, and its text."""
    if isinstance(value, dict):
        for key, each in value.items():
            yield from leaves(each, (*path, key))
    elif isinstance(value, list):
        for each in value:
            yield from leaves(each, path)
    else:
        yield path, str(value)


def accepts(field, value):
    """Return whether a field with this mapping accepts the value, whatever the index contains already."""
    match field["type"], value:
        case ("long", int()) | ("text", str()):
            return True
        case "date_nanos", str():
            return bool(re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{1,9}\+00:00", value))
        case ("keyword", str()) | ("flattened", dict()):
            return all(
                len(path) <= field.get("depth_limit", 20) and len(f"{'.'.join(path)}\0{text}".encode()) <= LONGEST_TERM
                for path, text in leaves(value)
                if len(text) <= field.get("ignore_above", len(text))
            )
    return False


def test_elasticsearch_accepts_each_field_although_its_type_varies(body):
    mappings = json.loads(block("json"))["template"]["mappings"]
    documents = [json.loads(line) | {"message": line} for line in body.splitlines()]
    assert {type(each["data"].get("passkey")) for each in documents} >= {str, dict}
    for each in documents:
        assert [name for name, value in each.items() if not accepts(mappings["properties"][name], value)] == []
    assert mappings["dynamic"] is False, "Logstash adds fields of its own"


def test_logstash_keeps_each_line_once_in_the_index_of_the_template():
    options = dict(re.findall(r'(\w+) => "?([^\s"]+)', block("ruby")))
    assert (options["codec"], options["source"], options["document_id"]) == ("line", "message", "%{hash}")
    assert fnmatch(options["index"], *json.loads(block("json"))["index_patterns"])
