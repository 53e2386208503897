#!/usr/bin/env python3
"""Checks the project's texts. It needs no network and no packages.

  docs.py links          Checks links between the project's own files, with their #anchors, names of
                         pages in other files (docs/coordination/multi-cluster.md), that docs/SUMMARY.md lists every
                         page, that the functions in docs/design/architecture.md exist, and that the
                         operator's imports run down the list of its modules there.
  docs.py book           Checks links between the pages of the built book, in target/book.
  docs.py width          Finds lines over 100 columns in comments of Rust files and in Markdown.
  docs.py width --wrap   Wraps them.

FILES after these words limit the check. Exempt from the width are code blocks, tables, generated
files, and lines with a single word, such as a long link.
"""

import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import unquote

ROOT = Path(__file__).resolve().parent.parent
WIDTH = 100
GENERATED = {"docs/reference/api.md"}
REPOSITORY = re.compile(re.escape("https://github.com/quorate/quorate") + "/(?:blob|tree)/[^/]+/")

FENCE = re.compile(r"\s*(```+|~~~+)")
ITEM = re.compile(r"(\s*)([-*+]|\d+[.)])(\s+)")
COMMENT = re.compile(r"(\s*(?:///|//!|//)(?: |$))(.*)")
LINK = re.compile(
    r"\[(?:[^][]|\[[^]]*\])*\]\(\s*<?([^)\s>]+)"  # [text](target)
    r"|^\[[^]]+\]:\s*(\S+)"  # [name]: target
    r"|(?:href|src)=\"([^\"]+)\"", re.M)
CODE_SPAN = re.compile(r"(`+)(?!`).+?(?<!`)\1(?!`)", re.S)
# Code spans and links cannot be broken, so they count as parts of words.
WORD = re.compile(r"(?:`[^`]*`|\[[^][]*\]\([^)]*\)|\S)+")
PAGE = re.compile(r"(?<![\w/.-])docs/[\w./-]+\.md(?:#[\w-]+)?")
# Lines that begin like this do not continue a paragraph.
MARKUP = re.compile(r"([-*+]|\d+[.)]|#+|=+|-+)$|[>|]|```|~~~|///?$")


def tracked():
    """Returns the names of all files that git knows or would add."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(command, cwd=ROOT, check=True, capture_output=True).stdout.decode()
    return sorted(name for name in names.split("\0") if name and (ROOT / name).is_file())


def text_of(name):
    """Returns a file's text, or nothing if it is not text."""
    try:
        return (ROOT / name).read_text(encoding="utf-8")
    except UnicodeDecodeError:
        return ""


def kinds(lines):
    """Returns for each line of Markdown whether it is "prose", "code", "table" or "blank"."""
    found, fence, content = [], None, 0
    for line in lines:
        indent = len(line) - len(line.lstrip())
        mark = FENCE.match(line)
        if fence:
            found.append("code")
            if mark and mark[1].startswith(fence) and not line.strip(" `~"):
                fence = None
        elif mark:
            fence = mark[1]
            found.append("code")
        elif not line.strip():
            found.append("blank")
        elif indent >= content + 4 and (not found or found[-1] in ("blank", "code")):
            found.append("code")
        else:
            item = ITEM.match(line)
            if item:
                content = len(item[0])
            elif indent < content and found and found[-1] == "blank":
                content = 0
            found.append("table" if line.lstrip().startswith("|") else "prose")
    return found


def without_code(text):
    """Returns Markdown with code blocks and code spans blanked out."""
    lines = text.split("\n")
    kept = [line if kind != "code" else "" for line, kind in zip(lines, kinds(lines))]
    return CODE_SPAN.sub(lambda code: re.sub(r"[^\n]", " ", code[0]), "\n".join(kept))


def anchors(text):
    """Returns the anchors of a page's headings, as GitHub and mdBook make them."""
    found, lines = set(), text.split("\n")
    for line, kind in zip(lines, kinds(lines)):
        heading = re.match(r"#{1,6}\s+(.*?)\s*#*$", line) if kind == "prose" else None
        if heading:
            title = re.sub(r"!?\[([^]]*)\]\([^)]*\)", r"\1", heading[1])
            base = re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
            anchor, number = base, 0
            while anchor in found:
                number += 1
                anchor = f"{base}-{number}"
            found.add(anchor)
    return found | set(re.findall(r"<a (?:id|name)=\"([^\"]+)\"", text))


def links(names):
    """Returns the broken links of these files."""
    pages, problems = {}, []

    def check(name, line, target, base):
        path, _, anchor = target.partition("#")
        file = (base / unquote(path)).resolve() if path else ROOT / name
        if not file.exists():
            problems.append(f"{name}:{line}: {target}: there is no such file")
        elif anchor and file.suffix == ".md":
            if file not in pages:
                pages[file] = anchors(file.read_text(encoding="utf-8"))
            if unquote(anchor) not in pages[file]:
                problems.append(f"{name}:{line}: {target}: there is no such heading")

    for name in names:
        text = text_of(name)
        if name.endswith(".md"):
            prose = without_code(text)
            for link in LINK.finditer(prose):
                target = next(filter(None, link.groups()))
                line = prose.count("\n", 0, link.start()) + 1
                own = REPOSITORY.match(target)
                if own:
                    check(name, line, target[own.end():], ROOT)
                elif not re.match(r"[a-z][a-z0-9+.-]*:|//", target):
                    check(name, line, target, (ROOT / name).parent)
        else:
            for page in PAGE.finditer(text):
                check(name, text.count("\n", 0, page.start()) + 1, page[0], ROOT)
    summary = without_code(text_of("docs/SUMMARY.md"))
    if "/" in LINK.search(summary)[1]:
        problems.append("docs/SUMMARY.md: the first page must be in docs itself, because mdBook "
                        "copies it there without changing its links")
    listed = {link[1] for link in LINK.finditer(summary)}
    for name in names:
        page = name.removeprefix("docs/")
        if page != name and name.endswith(".md") and page != "SUMMARY.md" and page not in listed:
            problems.append(f"{name}: docs/SUMMARY.md does not list it")
    if "docs/design/architecture.md" in names:
        problems += renamed_functions() + missing_tests() + upward_imports()
        problems += upward_imports_of_decide()
    return problems


def renamed_functions():
    """Returns the paths in docs/design/architecture.md, such as `Type::method`, that the code lacks."""
    code = "\n".join(text_of(name) for name in tracked() if name.endswith(".rs"))
    defined = set(re.findall(r"\b(?:fn|mod|struct|enum|trait|type|const) (\w+)", code))
    paths = re.findall(r"`(\w+(?:::\w+)+)`", text_of("docs/design/architecture.md"))
    return [f"docs/design/architecture.md: the code has no {path}" for path in paths
            if any(part not in defined and not part.startswith("quorate_")
                   for part in path.split("::"))]


def missing_tests():
    """Returns the tests that docs/design/threat-model.md names, and the code lacks."""
    code = "\n".join(text_of(name) for name in tracked() if name.endswith(".rs"))
    named = re.findall(r"`([a-z]+(?:_[a-z]+){2,})`", text_of("docs/design/threat-model.md"))
    return [f"docs/design/threat-model.md: there is no test {test}" for test in named
            if f"fn {test}(" not in code]


def upward_imports():
    """Returns the imports that run up the operator's list of modules in docs/design/architecture.md."""
    table = text_of("docs/design/architecture.md").partition("| Module | Task |\n")[2].partition("\n\n")[0]
    order = re.findall(r"`(\w+)`", "".join(row.split("|")[1] for row in table.split("\n")))
    modules = re.findall(r"^pub mod (\w+);", text_of("operator/src/lib.rs"), re.M)
    problems = [f"docs/design/architecture.md: the list of the operator's modules lacks {module}"
                for module in modules if module not in order]
    for name in tracked():
        module = re.match(r"operator/src/(\w+)", name)
        if module and module[1] in order:
            above = order[:order.index(module[1])]
            problems += [f"{name}: uses {used}, which docs/design/architecture.md lists above {module[1]}"
                         for used in sorted(imports(text_of(name)).intersection(above))]
    return problems


def upward_imports_of_decide():
    """Returns the imports that run up the list of the folders of decide in docs/design/architecture.md."""
    table = text_of("docs/design/architecture.md").partition("| Folder of `decide` | Question |\n")[2]
    order = re.findall(r"^\| `(\w+)`", table.partition("\n\n")[0], re.M)
    problems = []
    for name in tracked():
        path = re.match(r"libs/judge/src/decide/(\w+)/(.*)\.rs", name)
        if not path or path[1] == "tests":
            continue
        if path[1] not in order:
            problems.append(f"{name}: docs/design/architecture.md does not list its folder")
            continue
        code = text_of(name).partition("#[cfg(test)]")[0]
        used = names_after(code, "decide::") | names_after(code, "super::" if path[2] == "mod" else "super::super::")
        problems += [f"{name}: uses decide::{module}, which is not listed below {path[1]}"
                     for module in sorted(used - set(order[order.index(path[1]):]))]
    return problems


def names_after(code, prefix):
    """Returns the first names of the paths that follow a prefix in Rust code, alone or in braces."""
    names = set(re.findall(rf"\b{prefix}(\w+)", code))
    for group in re.finditer(rf"\b{prefix}\{{", code):
        depth, top = 1, ""
        for character in code[group.end():]:
            depth += {"{": 1, "}": -1}.get(character, 0)
            if depth == 0:
                break
            top += character if depth == 1 else ""
        names.update(re.findall(r"(?:^|,)\s*(\w+)", top))
    return names


def imports(code):
    """Returns the modules and types at the root of its own crate that Rust code uses."""
    groups = " ".join(re.findall(r"\bcrate::\{(.*?)\};", code, re.S))
    nested = re.compile(r"\{[^{}]*\}")
    while nested.search(groups):
        groups = nested.sub("", groups)
    return {*re.findall(r"\bcrate::(\w+)", code), *re.findall(r"(?<!::)\b(\w+)", groups)}


def book():
    """Returns the broken links of the built book."""
    built = (ROOT / "target/book").rglob("*.html")
    pages = {page: page.read_text(encoding="utf-8") for page in built}
    anchor_name = re.compile(r"\b(?:id|name)=\"([^\"]+)\"")
    names = {page: set(anchor_name.findall(text)) for page, text in pages.items()}
    problems = []
    for page, text in sorted(pages.items()):
        # The page for printing repeats all others, and the error page has absolute links.
        if page.name in ("print.html", "404.html"):
            continue
        for target in sorted(set(re.findall(r"(?:href|src)=\"(?![a-z]+:)([^\"]+)\"", text))):
            path, _, anchor = map(unquote, target.partition("#"))
            file = (page.parent / path).resolve() if path else page
            if not file.exists() or anchor and anchor not in names.get(file, ()):
                problems.append(f"{page.relative_to(ROOT)}: {target} leads nowhere")
    return problems if pages else ["target/book is empty: run make book"]


def wrapped(first, rest, text):
    """Returns text in lines of at most the width, with these prefixes."""
    lines, line = [], []
    for word in WORD.findall(text):
        prefix = rest if lines else first
        if line and len(prefix + " ".join([*line, word])) > WIDTH:
            held = []
            while len(line) > 1 and MARKUP.match(held[0] if held else word):
                held.insert(0, line.pop())
            lines.append(prefix + " ".join(line))
            line = held
        line.append(word)
    return [*lines, (rest if lines else first) + " ".join(line)]


def paragraphs(lines, prefix):
    """Yields the paragraphs with a line that is too wide: its first such line, the paragraph's end,
    and the length of the list marker before the text."""
    texts = [line[len(prefix):] for line in lines]
    kind, end = kinds(texts), 0
    for index, text in enumerate(texts):
        item = ITEM.match(text)
        marker = len(item[0]) if item else len(text) - len(text.lstrip())
        if (index < end or kind[index] != "prose" or len(prefix + text) <= WIDTH
                or len(WORD.findall(text[marker:])) < 2):
            continue
        end = index + 1
        while (end < len(texts) and kind[end] == "prose" and not text.startswith("#")
               and not texts[end - 1].endswith(("  ", "\\"))
               and not MARKUP.match(texts[end].split()[0])):
            end += 1
        yield index, end, marker


def comments(lines):
    """Returns the runs of comment lines of a Rust file: begin, end and the lines' prefix."""
    runs = []
    for index, line in enumerate(lines):
        comment = COMMENT.match(line)
        if comment:
            prefix = comment[1].rstrip() + " "
            if runs and runs[-1][1:] == (index, prefix):
                runs[-1] = (runs[-1][0], index + 1, prefix)
            else:
                runs.append((index, index + 1, prefix))
    return runs


def width(names, wrap):
    """Returns the lines that are too wide, or wraps them."""
    problems = []
    for name in names:
        if name in GENERATED or not name.endswith((".md", ".rs")):
            continue
        lines = text_of(name).split("\n")
        runs = [(0, len(lines), "")] if name.endswith(".md") else comments(lines)
        for begin, stop, prefix in reversed(runs):
            for first, end, marker in reversed([*paragraphs(lines[begin:stop], prefix)]):
                first, end, start = first + begin, end + begin, len(prefix) + marker
                problems += [(name, number + 1, len(lines[number])) for number in range(first, end)
                             if len(lines[number]) > WIDTH]
                if wrap:
                    head, rest = lines[first][:start], prefix + " " * marker
                    text = " ".join(line[len(prefix):] for line in lines[first:end])[marker:]
                    lines[first:end] = wrapped(head, rest, text)
        # Cargo would compile an unchanged file again.
        if wrap and "\n".join(lines) != text_of(name):
            (ROOT / name).write_text("\n".join(lines), encoding="utf-8")
    problems = [] if wrap else sorted(problems)
    return [f"{name}:{line}: {columns} columns" for name, line, columns in problems]


def main(arguments):
    task, options = arguments[:1], arguments[1:]
    wrap = "--wrap" in options
    files = [Path(file).resolve() for file in options if file != "--wrap"]
    names = [str(file.relative_to(ROOT)) for file in files] or tracked()
    if task == ["links"]:
        problems, what = links(names), "problems"
    elif task == ["book"]:
        problems, what = book(), "broken links"
    elif task == ["width"]:
        problems = width(names, wrap)
        what = f"lines over {WIDTH} columns; hack/docs.py width --wrap wraps them"
    else:
        sys.exit(__doc__)
    print("\n".join([*problems, f"{len(problems)} {what}"]) if problems else f"{task[0]}: ok")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
