"""Tests of the client's command line: exit codes, output, and the advice that it prints after failures."""

import json
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner
from vertex_client import BadAnswer, Key, Progress, QuorumError, Share, Unreachable, VertexError
from vertex_client.answers import EcdsaSignature, NewApiKey, Reshare
from vertex_client.cli import failures, reshares, session
from vertex_client.cli.app import app
from vertex_client.decoding import read
from vertex_client.quorum import Reshared
from vertex_client.quorum.moving import MoveProgress
from vertex_client.quorum.together import Answers

from tests.client.vertices import API_KEY, party, reshare

PUBLIC = "02" + "11" * 32
RID = "ab" * 32
KEY = Key("ecdsa", PUBLIC, 2, (Share("a", "k-a", "id-a", "active"), Share("b", "k-b", "id-b", "active")))


SITUATION = {"phase": "voting", "text": "It is waiting for votes.", "advice": "", "needed": 1, "since": None}
SITUATION |= dict.fromkeys(("waits_for", "actions", "untold", "carry_file_to"), ())


def progress(**fields: Any) -> Progress:
    view = reshare([party("id-a", "remaining", here=True, stored=True)], situation=SITUATION, **fields)
    return Progress.from_views(RID, {"a": read(Reshare)(view)}, {})


class Scripted:
    """A replacement for the client of several vertices. It returns prepared answers or raises prepared errors, and
    records its calls in `calls`.
    """

    def __init__(self, **answers: Any) -> None:
        self.vertices = {"a": None, "b": None}
        self.answers = answers
        self.calls: list[tuple[str, tuple[Any, ...], dict[str, Any]]] = []

    def __enter__(self) -> "Scripted":
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def __getattr__(self, name: str) -> Any:
        def answer(*args: Any, **kwargs: Any) -> Any:
            self.calls.append((name, args, kwargs))
            if isinstance(self.answers[name], Exception):
                raise self.answers[name]
            return self.answers[name]

        return answer


class Ran:
    """A finished run of a `vertex-client` command, with its output and exit code."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, quorum: Scripted, *words: str, **how: Any) -> None:
        monkeypatch.setattr(session, "load", lambda *_: {})
        monkeypatch.setattr(session, "Quorum", lambda _: quorum)
        result = CliRunner().invoke(app, list(words), **how)
        assert result.exception is None or isinstance(result.exception, SystemExit)
        self.code, self.out, self.err = result.exit_code, result.stdout, result.stderr


def test_signature_is_printed_as_text_and_as_json(monkeypatch: pytest.MonkeyPatch) -> None:
    quorum = Scripted(find=KEY, sign=EcdsaSignature("1", "2", 0, "3"))
    words = ["sign", PUBLIC, "--hex", "0x00ff", "--by", "a,b", "--hash", "none", "--path", "m/0/7"]
    assert Ran(monkeypatch, quorum, *words).out == "r 1\ns 2\nv 0\nder 3\n"
    assert json.loads(Ran(monkeypatch, quorum, "--json", *words).out) == {"r": "1", "s": "2", "v": 0, "der": "3"}
    assert quorum.calls[1] == (
        "sign",
        (KEY, b"\x00\xff"),
        {"by": ["a", "b"], "hash_algo": "none", "derivation_path": "m/0/7", "tweak": None, "request_keys": []},
    )


@pytest.mark.parametrize("names", [["a,b"], ["a", "b"], ["a,", "b"]])
def test_names_are_separated_by_commas_or_spaces(names: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    quorum = Scripted(find=KEY, sign=EcdsaSignature("1", "2", 0, "3"), reshare=Reshared(RID, KEY, KEY))
    assert Ran(monkeypatch, quorum, "sign", PUBLIC, "--by", *names, "--message", "m").code == 0
    assert quorum.calls[-1][2]["by"] == ["a", "b"]
    words = ["reshare", PUBLIC, "--to", *names, "--absent", *names, "-t", "2", "--no-watch"]
    assert Ran(monkeypatch, quorum, *words).code == 0
    assert quorum.calls[-1][1:] == (
        (KEY, ["a", "b"], 2),
        {"absent": ["a", "b"], "deletions_required": None, "kits": []},
    )
    assert Ran(monkeypatch, quorum, "sign", "--by", "a,b", PUBLIC, "--message", "m").code == 0


def test_too_few_signers_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    ran = Ran(monkeypatch, Scripted(find=KEY), "sign", PUBLIC, "--message", "m", "--by", "a")
    assert ran.code == failures.USAGE
    assert ran.err.startswith("2 vertices")
    assert ran.err.endswith("--by a b\n")


def test_exactly_one_message_is_accepted(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    file = tmp_path / "message"
    file.write_bytes(b"\x01\x02")
    quorum = Scripted(find=KEY, sign=EcdsaSignature("1", "2", 0, "3"))
    for words, message in ((["--message", "é"], "é".encode()), (["--file", str(file)], b"\x01\x02")):
        assert Ran(monkeypatch, quorum, "sign", PUBLIC, *words).code == 0
        assert quorum.calls[-1][1] == (KEY, message)
    for words in ([], ["--message", "a", "--hex", "00"], ["--hex", "zz"]):
        ran = Ran(monkeypatch, quorum, "sign", PUBLIC, *words)
        assert (ran.code, ran.out) == (failures.USAGE, "")


# For each case: the error that the client raises, the exit code, and how each line on standard error begins.
FAILURES: dict[str, tuple[Exception, int, list[str]]] = {
    "refused": (
        QuorumError("keys", {"a": VertexError("access_denied", "no valid token", 401), "b": Unreachable("gone")}, {}),
        failures.FAILED,
        [
            "keys failed",
            "a: access_denied: no valid token",
            "b: unreachable: gone",
            f"→ {failures.NEXT_STEPS['access_denied']}",
            f"→ {failures.NEXT_STEPS['unreachable']}",
        ],
    ),
    "one vertex's": (BadAnswer("not JSON", 200), failures.FAILED, ["bad_answer: not JSON", "→ check the vertex's url"]),
    "usage": (ValueError("no key begins so"), failures.USAGE, ["no key begins so"]),
    "time": (TimeoutError("it still waits for b"), failures.TIMEOUT, ["it still waits for b", "→ the reshare"]),
}


@pytest.mark.parametrize("name", FAILURES)
def test_failures_are_printed_with_advice(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    error, code, beginnings = FAILURES[name]
    ran = Ran(monkeypatch, Scripted(keys=error), "keys")
    assert (ran.code, ran.out) == (code, "")
    lines = ran.err.splitlines()
    assert len(lines) == len(beginnings)
    assert [line for line, start in zip(lines, beginnings, strict=True) if not line.startswith(start)] == []


def test_advice_is_about_the_cause_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    errors = {"a": VertexError("reshare_conflict", "one is open"), "b": VertexError("executor_result", "a is missing")}
    ran = Ran(monkeypatch, Scripted(keys=QuorumError("reshare", errors)), "keys")
    assert [line for line in ran.err.splitlines() if line[0] == "→"] == [f"→ {failures.NEXT_STEPS['reshare_conflict']}"]


def test_repetition_is_advised_only_if_a_party_did_not_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    for code, is_advised in {"timed_out": True, None: False}.items():
        ran = Ran(monkeypatch, Scripted(keys=VertexError("executor_result", "it failed", err_code=code)), "keys")
        assert ("once all parties" in ran.err) == is_advised, code


def test_failures_are_printed_as_json(monkeypatch: pytest.MonkeyPatch) -> None:
    error = QuorumError("keys", {"a": VertexError("share_erased", "gone", 400)}, {})
    ran = Ran(monkeypatch, Scripted(keys=error), "--json", "keys")
    assert json.loads(ran.err) == {"failures": {"a": {"err_type": "share_erased", "err_msg": "gone", "status": 400}}}


@pytest.mark.parametrize(
    ("steps", "code"),
    [
        ([progress(), progress(state="complete", complete=True)], 0),
        ([progress(), progress(state="aborted")], failures.ENDED),
    ],
    ids=["complete", "aborted"],
)
def test_a_reshare_is_watched_to_its_end(steps: list[Progress], code: int, monkeypatch: pytest.MonkeyPatch) -> None:
    quorum = Scripted(find=KEY, reshare=Reshared(RID, KEY, KEY), watch=steps)
    words = ["reshare", PUBLIC, "--to", "a, b,d", "-t", "3", "--absent", "c", "--deletions", "2"]
    ran = Ran(monkeypatch, quorum, "--json", *words)
    assert ran.code == code
    assert [json.loads(line)["state"] for line in ran.out.splitlines()] == [step.state for step in steps]
    assert quorum.calls[1] == (
        "reshare",
        (KEY, ["a", "b", "d"], 3),
        {"absent": ["c"], "deletions_required": 2, "kits": []},
    )
    assert Ran(monkeypatch, quorum, *words, "--no-watch").out == f"{RID}\n"


def test_progress_table_shows_the_steps_of_each_party(monkeypatch: pytest.MonkeyPatch) -> None:
    parties = [
        party("id-a", "remaining", here=True, stored=True, vote="confirmed", deleted=True),
        party("id-c", "departing"),
        party("id-dddddddd", "joining"),
    ]
    view = read(Reshare)(reshare(parties, situation=SITUATION))
    merged = Progress.from_views(RID, {"a": view}, {"b": Unreachable("gone")})
    ran = Ran(monkeypatch, Scripted(progress=merged), "status", RID)
    lines = [line.split() for line in ran.out.splitlines()]
    assert lines[0] == ["reshare", RID, "voting", "confirmed", "1", "of", "2,", "erased", "1", "of", "2"]
    assert ["a", "remaining", "✓", "confirmed", "✓", "–"] in lines
    assert ["…id-c", "departing", "·", "–", "–", "·"] in lines
    assert ["…dddddddd", "joining", "–", "·", "·", "–"] in lines
    assert ["b:", "unreachable:", "gone"] in lines
    assert ran.out.endswith("at a: It is waiting for votes.\n")


def test_progress_is_shown_before_a_vote_is_confirmed(monkeypatch: pytest.MonkeyPatch) -> None:
    quorum = Scripted(progress=progress(), confirm=Answers({}, {}))
    declined = Ran(monkeypatch, quorum, "confirm", RID, "a", input="n\n")
    assert declined.code == 1
    assert declined.out.index("waiting for") < declined.out.index("old shares of a?")
    assert [name for name, *_ in quorum.calls] == ["progress"]
    assert Ran(monkeypatch, quorum, "confirm", RID, "a", "--reason", "r", input="y\n").code == 0
    assert quorum.calls[2] == ("confirm", (RID, ["a"]), {"reason": "r", "exports_destroyed": None})


def test_refused_vote_is_reported_beside_the_accepted_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reshares, "CAST_WITHIN", 0)
    answered = Answers({"a": 1}, {"b": VertexError("you_have_to_be_admin", "no", 400)})
    ran = Ran(monkeypatch, Scripted(progress=progress(), abort=answered), "abort", RID, "a", "b", "--yes")
    assert ran.code == failures.FAILED
    assert ran.out.startswith("a: accepted\na: vote not cast")
    assert ran.err.splitlines()[0] == "b: you_have_to_be_admin: no"
    assert "admin_token_env" in ran.err


def test_confirmation_waits_until_the_vote_is_cast(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reshares, "POLL", 0)
    cast = reshare([party("id-a", "remaining", here=True, stored=True, vote="confirmed")])
    steps = [progress(), progress(), Progress.from_views(RID, {"a": read(Reshare)(cast)}, {})]
    quorum = Scripted(confirm=Answers({"a": 1}, {}))
    monkeypatch.setattr(quorum, "progress", lambda _, **__: steps.pop(0), raising=False)
    lines = Ran(monkeypatch, quorum, "confirm", RID, "a", "--yes").out.splitlines()
    assert lines[0] == "a: accepted"
    assert "confirmed 1 of 2" in lines[1]


def test_move_prints_its_progress_and_the_failures(monkeypatch: pytest.MonkeyPatch) -> None:
    steps = [
        MoveProgress(["a", "b"], {"waiting": 1}, {}, {}),
        MoveProgress([], {"moving": 1, "committed": 2}, {"b": 2}, {}),
        MoveProgress([], {"moved": 1}, {}, {}),
    ]
    held = Scripted(keys_at=[KEY], move=steps)
    ran = Ran(monkeypatch, held, "move", "--from", "b", "--to", "d", "--absent")
    assert ran.code == 0
    assert ran.out.splitlines() == [
        "waiting for the operators of a, b",
        "2 committed, 1 moving; waiting for deletions at b",
        "1 moved",
    ]
    assert held.calls[1] == ("move", ([KEY], "b", "d"), {"absent": True, "timeout": None})
    failed = MoveProgress([], {"failed": 1}, {}, {PUBLIC: "b can't be reached"})
    ran = Ran(monkeypatch, Scripted(keys_at=[KEY], move=[failed]), "move", PUBLIC, "--from", "b", "--to", "d")
    assert (ran.code, ran.out) == (failures.FAILED, f"1 failed\n{PUBLIC}: b can't be reached\n")
    ran = Ran(monkeypatch, Scripted(keys_at=[]), "move", "--from", "b", "--to", "d")
    assert (ran.code, "b has no keys" in ran.err) == (failures.USAGE, True)


def test_proof_is_written_to_a_new_file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    file = tmp_path / "proof"
    quorum = Scripted(proof=[{"move_id": "m", "vertex": "a"}])
    assert Ran(monkeypatch, quorum, "proof", str(file), "--at", "a").code == 0
    assert json.loads(file.read_text()) == {"move_id": "m", "vertex": "a"}
    again = Ran(monkeypatch, quorum, "proof", str(file), "--at", "a")
    assert again.code == failures.USAGE
    assert str(file) in again.err


def test_api_keys_go_to_files_only(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    made = Answers({"a": NewApiKey("u1", API_KEY)}, {"b": Unreachable("gone")})
    quorum = Scripted(create_users=made)
    ran = Ran(monkeypatch, quorum, "users", "create", "bob", "--tokens", str(tmp_path / "new"))
    assert ran.code == failures.FAILED
    assert (tmp_path / "new" / "a.token").read_text() == f"{API_KEY}\n"
    assert API_KEY not in ran.out + ran.err
    assert "b: unreachable" in ran.err
    again = Ran(monkeypatch, quorum, "users", "create", "bob", "--tokens", str(tmp_path / "new"))
    assert again.code == failures.USAGE
    assert "already exists" in again.err
    assert len(quorum.calls) == 1  # the second command created no user, because it could not store the token


def test_wrong_scheme_and_missing_configuration_are_usage_errors(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    ran = Ran(monkeypatch, Scripted(), "keygen", "-t", "2", "--scheme", "rsa")
    assert (ran.code, ran.err) == (failures.USAGE, "there is no scheme rsa. Use one of ecdsa, ed25519, bip340\n")
    monkeypatch.undo()
    bare = CliRunner().invoke(app, ["--config", str(tmp_path / "none.toml"), "keys"])
    assert bare.exit_code == failures.USAGE
    assert "--config" in bare.stderr


def test_all_advice_is_about_existing_error_types() -> None:
    from vertex.error_types import ERROR_STATUS

    ours = {failures.UNREACHABLE, failures.BAD_ANSWER, failures.DISAGREEMENT}
    assert failures.NEXT_STEPS.keys() - ours <= ERROR_STATUS.keys()


@pytest.mark.parametrize("field", ["exports_destroyed", "accept_kit_risk"])
def test_error_names_the_option_instead_of_the_field(monkeypatch: pytest.MonkeyPatch, field: str) -> None:
    refused = VertexError(status=400, err_type="bad_request_params", err_msg=f"if so, send {field}")
    ran = Ran(monkeypatch, Scripted(find=refused), "sign", PUBLIC, "--message", "m")
    assert f"if so, add --{field.replace('_', '-')}" in ran.err
