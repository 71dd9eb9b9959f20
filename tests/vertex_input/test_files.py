"""Tests of the reader of saved files."""

import pytest
from vertex_input import files
from vertex_input.errors import InputError

SAVED = {
    "clean": lambda text: text.encode(),
    "byte-order mark": lambda text: text.encode("utf-8-sig"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "UTF-16 of PowerShell": lambda text: ("\ufeff" + text.replace("\n", "\r\n")).encode("utf-16-le"),
    "UTF-16 big-endian": lambda text: ("\ufeff" + text).encode("utf-16-be"),
    "UTF-16 without a byte-order mark": lambda text: text.encode("utf-16-le"),
    "UTF-32": lambda text: text.encode("utf-32"),
    "blank lines": lambda text: ("\n" + text.replace("\n", "\n \n")).encode(),
    "spaces": lambda text: (" " + text.replace("\n", " \t\n")).encode(),
    "no last line break": lambda text: text.rstrip().encode(),
}
READERS = [files.read_text, files.read_value, lambda path: list(files.read_lines(path))]


@pytest.fixture
def path(tmp_path):
    return tmp_path / "saved"


@pytest.mark.parametrize("save", SAVED.values(), ids=SAVED)
def test_saved_file_is_read_like_a_clean_one(path, save):
    path.write_bytes(save("trésor\n"))
    assert files.read_value(path) == "trésor"
    path.write_bytes(save("one\ntwo é\n"))
    assert [line for _, line in files.read_lines(path)] == ["one", "two é"]
    assert files.read_text(path).split() == ["one", "two", "é"]


def test_lines_keep_their_numbers_in_joined_files(path):
    path.write_bytes("a\r\n\r\n".encode("utf-8-sig") + "b\n".encode("utf-8-sig"))
    assert list(files.read_lines(path)) == [(1, "a"), (3, "b")]


def test_lines_before_a_bad_byte_are_read(path):
    path.write_bytes(b"one\ntwo\n\xff\n")
    lines = files.read_lines(path)
    assert [next(lines), next(lines)] == [(1, "one"), (2, "two")]
    with pytest.raises(InputError, match="line 3 is not UTF-8"):
        next(lines)


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"secret\r\n\x1a", "Ctrl-Z"),
        (b"secret\n\n\0", "line 3 is not UTF-8"),
        (b"\0\1\2secret", "is not text"),
        ("secret".encode("utf-16")[:-1], "damaged"),
        ("\nsecret é".encode("cp1252"), "line 2 is not UTF-8"),
    ],
)
def test_unreadable_file_is_named_with_the_cause_but_not_its_content(path, data, cause):
    path.write_bytes(data)
    for read in READERS:
        with pytest.raises(InputError, match=f"{path}.*{cause}") as raised:
            read(path)
        assert "secret" not in str(raised.value).replace(str(path), "")


def test_missing_file_and_directory_are_named(path):
    for read in READERS:
        with pytest.raises(InputError, match=f"{path} can't be read: No such file"):
            read(path)
        with pytest.raises(InputError, match="Is a directory"):
            read(path.parent)


@pytest.mark.parametrize(("text", "cause"), [(" \n", "is empty"), ("''", "is empty"), ("a\nb", "several lines")])
def test_file_without_exactly_one_value_is_refused(path, text, cause):
    path.write_text(text)
    with pytest.raises(InputError, match=cause):
        files.read_value(path)


def test_limits_allow_their_own_size_and_are_named(path):
    path.write_bytes(b"x" * 1_000 + b"\n")
    assert len(files.read_bytes(path, 1_001)) == 1_001
    assert len(list(files.read_lines(path, 1_000))) == 1
    with pytest.raises(InputError, match="limit of 1,000 bytes"):
        files.read_bytes(path, 1_000)
    with pytest.raises(InputError, match=r"line 1 .* 999 characters"):
        list(files.read_lines(path, 999))
