"""A report as text for a terminal, and as a page. Both have the same words."""

from collections.abc import Iterator
from html import escape
from pathlib import Path

from vertex_input.characters import escaped

from reshare.proofs.report import Report
from reshare.proofs.words import Block

TITLE = "Report for auditors"
_STYLE = Path(__file__).parents[1] / "static" / "reshare" / "report.css"


def visible(text: str) -> str:
    """Escape control characters, with which text from the file could add lines to the report or hide some."""
    return escaped(text)


def as_lines(report: Report) -> Iterator[str]:
    """Yield the report's lines. The first is the verdict."""
    return map(visible, _lines(report))


def _lines(report: Report) -> Iterator[str]:
    yield from (report.verdict, *report.warnings, *report.sentences)
    for section in report.sections:
        yield from ("", f"== {section.title}", *section.sentences)
        for block in section.blocks:
            yield from ("", block.title) if block.title else ()
            yield from (f"  {sentence}" for sentence in block.sentences)
            table = [block.columns, *block.rows] if block.rows else []
            widths = [max(map(len, column)) for column in zip(*table, strict=True)]
            yield from (f"  {'  '.join(map(str.ljust, row, widths))}".rstrip() for row in table)


def as_html(report: Report) -> str:
    """Return the report as an HTML element, in which all text is escaped."""
    could_sign = report.keystore_copies_could_sign or not report.is_final
    tone = "unsettled" if report.is_refused or could_sign else "doubtful" if report.warnings else "settled"
    parts = [_tags("h1", TITLE), _tags("p", *report.sentences), f'<div class="verdict {tone}">']
    parts += [_tags("strong", report.verdict), _tags("p", *report.warnings), "</div>"]
    for section in report.sections:
        parts += ["<section><header>", _tags("h2", section.title), _tags("p", *section.sentences), "</header>"]
        parts += [*map(_block, section.blocks), "</section>"]
    return "\n".join(['<article class="vx-report">', *parts, "</article>"])


def as_page(report: Report) -> str:
    """Return the report as an HTML file that needs no other file."""
    head = '<meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">'
    head += f"<title>{TITLE}</title><style>{_STYLE.read_text(encoding='utf-8')}</style>"
    return f'<!DOCTYPE html>\n<html lang="en"><head>{head}</head><body><main>{as_html(report)}</main></body></html>\n'


def _block(block: Block) -> str:
    rows = ""
    for name, *cells in block.rows:
        labelled = zip(block.columns[1:], cells, strict=True)
        data = "".join(f'<td data-label="{label}">{escape(visible(cell))}</td>' for label, cell in labelled)
        rows += f'<tr><th scope="row">{escape(visible(name))}</th>{data}</tr>'
    table = f"<table><thead><tr>{_tags('th', *block.columns)}</tr></thead><tbody>{rows}</tbody></table>" if rows else ""
    return f"<div>{_tags('h3', block.title)}{_tags('p', *block.sentences)}{table}</div>"


def _tags(name: str, *texts: str) -> str:
    return "".join(f"<{name}>{escape(visible(text))}</{name}>" for text in texts if text)
