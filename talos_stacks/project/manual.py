"""Read the manual that ships with the package, by the paths and anchors that messages cite."""

import re
from collections.abc import Iterator
from pathlib import PurePosixPath

from talos_stacks.core.errors import CliError
from talos_stacks.findings import did_you_mean
from talos_stacks.project import DATA

_FOLDER = DATA / "docs"
_TEXT_SUFFIXES = (".md", ".py", ".yaml", ".j2", ".json", ".txt")
_BLOCK_OR_HEADING = re.compile(r"^ *(`{3,})(?s:.*?)^ *\1$|^(?P<level>#+) (?P<title>.*)", re.MULTILINE)
"""A code block matches too, so that a comment in it does not count as a heading."""
_INVISIBLE_LINE = re.compile(r"^ *<!--.*-->\n\n?", re.MULTILINE)


def read_manual(citation: str) -> str:
    """Return a page or one of its sections. The punctuation around a citation is ignored. Raises CliError."""
    name, _, anchor = citation.strip("`'\"(),.;: ").partition("#")
    page = _find_page(name)
    text = (_FOLDER / page).read_text(encoding="utf-8")
    if anchor:
        sections = dict(reversed(list(_sections(text))))  # As in a browser, a repeated heading means the first.
        if anchor not in sections:
            raise CliError(
                f"docs/{page} has no section {anchor}{did_you_mean(anchor, sections)};"
                f" to print the whole page, run `talos-stacks manual docs/{page}`"
            )
        text = sections[anchor]
    return _INVISIBLE_LINE.sub("", text).rstrip()


def _find_page(name: str) -> str:
    """Return the path of a page below docs/. The end of that path is enough, as in the links between pages."""
    paths = (path for path in sorted(_FOLDER.rglob("*")) if path.suffix in _TEXT_SUFFIXES)
    pages = [path.relative_to(_FOLDER).as_posix() for path in paths]
    wanted = re.sub(r"^(\.*/)*(docs/)?", "", name) or "index"
    if not PurePosixPath(wanted).suffix:
        wanted += ".md"
    if wanted in pages:
        return wanted
    matches = [page for page in pages if page.endswith(f"/{wanted}")]
    if len(matches) > 1:
        raise CliError(f"the manual has several pages {name}; name one of {', '.join(matches)}")
    if not matches:
        suggestion = did_you_mean(PurePosixPath(wanted).stem, [PurePosixPath(page).stem for page in pages])
        raise CliError(f"the manual has no page {name}{suggestion}; `talos-stacks manual` lists the pages")
    return matches[0]


def _sections(text: str) -> Iterator[tuple[str, str]]:
    """Yield each anchor with the text of its section, including the subsections."""
    headings = [match for match in _BLOCK_OR_HEADING.finditer(text) if match["level"]]
    for number, heading in enumerate(headings, 1):
        following = (other.start() for other in headings[number:] if len(other["level"]) <= len(heading["level"]))
        section = text[heading.start() : next(following, len(text))]
        yield anchor_of(heading["title"]), section


def anchor_of(heading: str) -> str:
    """Return the anchor that Git hosts give a heading."""
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
