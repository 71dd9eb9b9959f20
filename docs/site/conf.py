"""Sphinx's settings for `make docs`. The site loads nothing from other hosts, and also works without a web server."""

import shutil
import sys
from pathlib import Path

from docutils import nodes
from pygments.lexers.special import TextLexer
from sphinx.application import Sphinx

project = html_title = "Vertex"
root_doc = "README"
extensions = ["myst_parser"]
myst_heading_anchors = 6
smartquotes = False
highlight_language = "text"
# Source files are not in the navigation, and shortened examples are not valid JSON.
suppress_warnings = ["toc.not_included", "misc.highlighting_failure"]

# Mermaid's own build as one file. sphinxcontrib-mermaid needs a module, which browsers don't load from a folder.
MERMAID = Path(sys.prefix, "node_modules/@mermaid-js")

html_theme = "furo"
html_static_path = ["static", str(MERMAID)]
html_css_files = ["site.css"]
html_copy_source = html_show_copyright = html_use_index = False


def add_mermaid(app: Sphinx, page: str, template: str, context: object, tree: nodes.document | None) -> None:
    """Load Mermaid on the pages that have a diagram."""
    if tree and any(block.get("language") == "mermaid" for block in tree.findall(nodes.literal_block)):
        app.add_js_file("tiny/dist/mermaid.tiny.js")
        app.add_js_file("diagrams.js")


def add_index(app: Sphinx, error: Exception | None) -> None:
    """Make the README the front page."""
    if error is None:
        shutil.copyfile(app.outdir / "README.html", app.outdir / "index.html")


def setup(app: Sphinx) -> None:
    app.add_crossref_type("route", "route")  # the search finds these by any part of their path
    app.add_lexer("mermaid", TextLexer)
    app.connect("html-page-context", add_mermaid)
    app.connect("build-finished", add_index)
