"""Counts the public names that the API documentation of `tribunal` shows, and limits them.

python3 ci/tools/count_names.py DOC_DIRECTORY [--list]

A name is an item with a page of its own, such as a type or a function. Those pages also link to
items of this workspace's other crates, but only if rustdoc has documented that crate first, which
cargo does not ensure. So the limit leaves those out. A link to a hidden item is an error.
"""

import argparse
import re
import sys
from pathlib import Path

# A newcomer must be able to survey the API.
MAX_NAMES = 300

# A relative link to a page. Links to std and to other projects' crates are absolute.
LINK = re.compile(r'href="([^":#]+\.html)[#"]')
ITEM_PAGE = re.compile(r"[a-z]+\.\w+\.html")
REDIRECT = 'http-equiv="refresh"'


def reachable_pages(page: Path) -> set[Path]:
    """Returns a page and those that it links to, or nothing if it only redirects."""
    text = page.read_text(encoding="utf-8")
    if REDIRECT in text:
        return set()
    return {page} | {(page.parent / link).resolve() for link in LINK.findall(text)}


def find_names(docs: Path) -> list[str]:
    """Returns the items that the pages of `tribunal` show or link to, as paths below `docs`."""
    pages: set[Path] = set()
    for page in (docs / "tribunal").rglob("*.html"):
        pages |= reachable_pages(page)

    paths = [page.relative_to(docs) for page in pages if ITEM_PAGE.fullmatch(page.name)]
    return sorted(str(path) for path in paths if path.parts[0] != "src")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("docs", type=Path, help="the output of `cargo doc`")
    parser.add_argument("--list", action="store_true", help="print each name")
    arguments = parser.parse_args()

    docs = arguments.docs.resolve()
    names = find_names(docs)
    if not names:
        sys.exit(f"{arguments.docs} has no documentation of `tribunal`")
    if arguments.list:
        print("\n".join(names))

    own = sum(name.startswith("tribunal/") for name in names)
    print(f"tribunal shows {own} names, and links to {len(names) - own} of its other crates")
    if own > MAX_NAMES:
        sys.exit(f"expected at most {MAX_NAMES}: export only what users need")

    hidden = [name for name in names if not (docs / name).exists()]
    if hidden:
        sys.exit(f"its pages link to hidden items: {', '.join(hidden)}")


if __name__ == "__main__":
    main()
