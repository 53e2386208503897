#!/usr/bin/env python3
"""A preprocessor of mdBook: adapts the links of pages, which are written for GitHub. Links to files
outside of docs/ lead to the repository, and a README.md is the index of its folder."""

import json
import posixpath
import re
import sys

RELATIVE_LINK = re.compile(r"\]\((?![a-z]+:|#)([^)\s]+)")


def rewrite(items, url):
    """Rewrites the links of these chapters and of those below them."""
    for item in items:
        chapter = item.get("Chapter") if isinstance(item, dict) else None
        if not chapter:
            continue
        folder = posixpath.dirname(chapter.get("source_path") or "")

        def adapted(link, folder=folder):
            path = posixpath.normpath(posixpath.join("docs", folder, link[1]))
            if not path.startswith("docs/"):
                return f"]({url}/blob/main/{path}"
            return re.sub(r"\bREADME\.md\b", "index.md", link[0])

        chapter["content"] = RELATIVE_LINK.sub(adapted, chapter["content"])
        rewrite(chapter["sub_items"], url)


if __name__ == "__main__":
    # mdBook first asks whether the preprocessor supports a renderer: `supports html`.
    if len(sys.argv) == 1:
        context, book = json.load(sys.stdin)
        url = context["config"]["output"]["html"]["git-repository-url"]
        rewrite(book.get("items") or book["sections"], url)
        json.dump(book, sys.stdout)
