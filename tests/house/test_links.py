"""Tests that no link in the documents is dead, and that the code cites only pages and files that exist."""

import re
from functools import cache

import pytest

from tests.house.checkout import CHECKOUT, MANUAL, PACKAGES, prose

PAGES = sorted(CHECKOUT.glob("docs/*/*.md"))
DOCUMENTS = [*MANUAL, *sorted(CHECKOUT.glob("tests/**/*.md"))]
WITH_DEAD_LINKS = {"test_links.py", "test_site.py"}
TEXT = {".py", ".html", ".css", ".js", ".lua", ".sh", ".cfg", ".yaml", ".toml", ".txt", ".json", ""}


def name_of(path):
    return str(path.relative_to(CHECKOUT))


@cache
def anchors(document):
    headings = re.findall(r"^#+ (.*)", prose(document), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def exists(path, anchor):
    return path.exists() and (not anchor or anchor in anchors(path))


@cache
def code():
    """Return the text of each file that can have comments, except those with examples of dead links."""
    files = [
        *CHECKOUT.iterdir(),
        *(path for folder in (*PACKAGES, CHECKOUT / "client/src") for path in folder.rglob("*")),
    ]
    wanted = [path for path in files if path.is_file() and path.suffix in TEXT and path.name not in WITH_DEAD_LINKS]
    return {name_of(path): path.read_text(errors="replace") for path in wanted if not path.name.startswith(".")}


@pytest.mark.parametrize("document", DOCUMENTS, ids=name_of)
def test_links_lead_to_existing_files_and_headings(document):
    links = [link.partition("#") for link in re.findall(r"\]\(([^)]+)\)", prose(document)) if "://" not in link]
    dead = [f"{file}#{anchor}" for file, _, anchor in links if not exists(document.parent / (file or document), anchor)]
    assert dead == []


@pytest.mark.parametrize("document", DOCUMENTS, ids=name_of)
def test_paths_of_the_project_in_documents_exist(document):
    folders = "|".join(package.name for package in PACKAGES)
    paths = re.findall(rf"`((?:{folders})/[\w/]*(?:\.py|\.toml|/))`", prose(document))
    assert [path for path in paths if not (CHECKOUT / path).exists()] == []


def test_code_cites_only_existing_pages_and_headings():
    cited = {
        (file, page, anchor)
        for file, text in [*code().items(), ("openapi", (CHECKOUT / "docs/openapi.json").read_text())]
        for line in text.splitlines()
        if ".md" in line
        for page, anchor in re.findall(r"((?:docs/[\w/]*)?[\w-]+\.md)\b(?:#([\w-]+))?", line)
    }
    assert len(cited) > 80
    gone = [
        each
        for each in cited
        if not any(exists(path, each[2]) for path in DOCUMENTS if each[1] in (path.name, name_of(path)))
    ]
    assert sorted(gone) == []


def test_nothing_cites_a_numbered_decision_record():
    texts = code() | {name_of(path): path.read_text() for path in DOCUMENTS}
    assert [name for name, text in texts.items() if re.search(r"adr(?<!\wadr)s?\b", text.lower())] == []


def test_index_lists_every_page():
    index = (CHECKOUT / "docs/README.md").read_text()
    assert [page.name for page in PAGES if f"({page.parent.name}/{page.name})" not in index] == []


@pytest.mark.parametrize("page", PAGES, ids=name_of)
def test_title_has_the_words_of_the_file_name(page):
    title = page.read_text().partition("\n")[0].lower().replace(" ", "")
    assert [word for word in page.stem.split("-") if word not in title] == []
