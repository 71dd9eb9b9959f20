"""The forms in which editors and shells save the same text."""

import codecs
import io
import sys


def saved_forms(text):
    """Return the bytes of each form, by the form's name."""
    windows = text.replace("\n", "\r\n")
    untidy = "\n \n" + "".join(f"  {line} \t\n\n" for line in text.splitlines())
    return {
        "byte-order mark": codecs.BOM_UTF8 + text.encode(),
        "CRLF": windows.encode(),
        "UTF-16": windows.encode("utf-16"),
        "UTF-16, big-endian": codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
        "UTF-16 without a byte-order mark": windows.encode("utf-16-le"),
        "blank lines and spaces": untidy.encode(),
        "no last line break": text.rstrip("\n").encode(),
        "all at once": untidy.replace("\n", "\r\n").encode("utf-16"),
    }


def mailed_forms(text):
    """Return the bytes of each form that mail and chat give a text, with the words that must name the cause."""
    lines = text.splitlines()
    forms = {
        "quoted": ("".join(f"> {line}\n" for line in lines), "quoted with `>`"),
        "fenced": (f"```json\n{text}\n```\n", "code fence"),
    }
    for width in (76, 998):
        if max(map(len, lines)) > width:
            wrapped = (line[start : start + width] for line in lines for start in range(0, len(line), width))
            forms[f"wrapped at {width}"] = ("\r\n".join(wrapped), "lines were wrapped")
    return {form: (damaged.encode(), cause) for form, (damaged, cause) in forms.items()}


def pipe_in(monkeypatch, data):
    """Make these bytes the standard input."""
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(data)))


def unreadable_files(folder):
    """Return paths that are neither an event log nor a proof, each with a part of the message that names the cause."""
    contents = {
        "empty": (b"", "is empty"),
        "blank": (codecs.BOM_UTF8 + b"\r\n \r\n", "is empty"),
        "picture": (b"\x89PNG\r\n\x1a\n\0\0", "not UTF-8"),
        "cut": ('{"a":1}'.encode("utf-16")[:-1], "damaged UTF-16"),
        "page": (b"<html>\n<p>Sign in</p>\n", "is not a"),
        "refusal": (b'{"err_type":"access_denied"}\n', "is not a"),
    }
    for name, (data, _) in contents.items():
        (folder / name).write_bytes(data)
    causes = {folder / name: cause for name, (_, cause) in contents.items()}
    return causes | {folder / "absent": "No such file", folder: "Is a directory"}
