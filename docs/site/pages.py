"""The first step of `make docs`: `pages.py FOLDER` fills a new folder with the Markdown files that Sphinx reads.

It starts at the README and follows the links. A linked source file or folder gets a page that shows it, and
openapi.json becomes the API's reference. Dead links stay as they are, so that Sphinx reports them.
"""

import json
import os
import re
import shutil
import sys
from pathlib import Path

from jinja2 import Template

SITE = Path(__file__).resolve().parent
CHECKOUT = SITE.parents[1]
README, INDEX = CHECKOUT / "README.md", CHECKOUT / "docs/README.md"
API, OPENAPI = CHECKOUT / "docs/reference/api.md", CHECKOUT / "docs/openapi.json"
PICTURES = {".png", ".jpg", ".svg", ".webp", ".gif"}
LANGUAGES = {".py": "python", ".toml": "toml", ".json": "json", ".yaml": "yaml"}
# The first alternative skips code blocks.
LINK = re.compile(r"^ *(`{3,}).*?^ *\1|(?<=\]\()(?P<path>[^):#\s]+)(?=[#)])", re.MULTILINE | re.DOTALL)


def toctree(entries: list[str], caption: str = "") -> str:
    """Return a part of the navigation."""
    return "\n".join(["\n```{toctree}", ":hidden:", f":caption: {caption}" if caption else "", "", *entries, "```\n"])


def navigation() -> str:
    """Return the navigation, with a part for each section of the manual's index."""
    parts = [toctree(["All pages <docs/README.md>"])]
    for section in INDEX.read_text(encoding="utf-8").split("\n## ")[1:]:
        caption, _, table = section.partition("\n")
        links = re.findall(r"\[(.+?)\]\(([^)#]+)", table.partition("|")[2])
        parts.append(toctree([f"{title} <{os.path.normpath(f'docs/{path}')}>" for title, path in links], caption))
    return "".join(parts)


def markdown_of(path: Path) -> str:
    """Return the page for a file or folder of the checkout."""
    title = f"# `{path.relative_to(CHECKOUT)}`\n\n"
    if path.is_dir():
        names = sorted(each.name for each in path.iterdir() if each.name[0] != "." and each.name != "__pycache__")
        return title + "".join(f"* [`{name}`]({path.name}/{name})\n" for name in names)
    text = path.read_text(encoding="utf-8")
    if path == README:
        return text + navigation()
    if path == API:
        return text + toctree([f"../{OPENAPI.name}"])
    if path == OPENAPI:
        template = (SITE / "reference.jinja").read_text(encoding="utf-8")
        return Template(template, trim_blocks=True).render(json.loads(text))
    if path.suffix == ".md":
        return text
    return f"---\nnosearch: true\n---\n{title}``````{LANGUAGES.get(path.suffix, 'text')}\n{text}\n``````\n"


def add(path: Path, folder: Path) -> Path:
    """Write the page or picture for `path` into `folder`, with all that it links to. Return the written file."""
    page = folder / path.relative_to(CHECKOUT)
    if path.suffix not in {".md", *PICTURES}:
        page = page.with_name(f"{page.name}.md")
    if page.exists():
        return page
    page.parent.mkdir(parents=True, exist_ok=True)
    if path.suffix in PICTURES:
        return shutil.copyfile(path, page)
    page.touch()  # pages link to each other in circles

    def follow(link: re.Match[str]) -> str:
        if link["path"] and (target := (path.parent / link["path"]).resolve()).exists():
            return os.path.relpath(add(target, folder), page.parent)
        return link[0]

    page.write_text(LINK.sub(follow, markdown_of(path)), encoding="utf-8")
    return page


if __name__ == "__main__":
    add(README, Path(sys.argv[1]))
