# SPDX-License-Identifier: Apache-2.0
"""Markdown helpers shared by the pages."""
from collections.abc import Iterable, Sequence

from proto_schema import HERE, SourceError


def sentence(text: str, owner: str) -> str:
    """Returns a description, or fails if it is missing or unfinished."""
    if not text.endswith("."):
        raise SourceError(f"{owner} needs a description that ends with a period")
    return text


def code_list(names: Iterable[str], separator: str = ", ") -> str:
    return separator.join(f"`{name}`" for name in names)


def link(title: str, text: str = "") -> str:
    """Links to the section of the same page that has this title."""
    anchor = "".join(c for c in title.lower().replace(" ", "-") if c.isalnum() or c in "-_")
    return f"[{text or title}](#{anchor})"


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |"
                     for row in (header, ["---"] * len(header), *rows))


def page(name: str, paragraphs: Iterable[str]) -> str:
    """Inserts the paragraphs into the page's template."""
    template = (HERE / "templates" / f"{name}.in").read_text()
    body = template.replace("@ENTRIES@", "\n\n".join(filter(None, paragraphs)))
    return body + "\n<!-- Generated; to change this page, see tools/reference/README.md. -->\n"
