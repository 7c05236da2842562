#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that cmake/modules.txt has no cycle and that every #include follows it. Exits 1 if there is a finding.

    tools/dependencies.py [SOURCE_DIR]
"""
import graphlib
import os
import re
import sys
from pathlib import Path
from typing import Iterator, Optional

TABLE = "cmake/modules.txt"
INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*["<]([^">]+)[">]', re.M)
TEST_SUFFIXES = ("_test.cpp", "_fuzz.cpp", "/testing.h")
Rows = dict[str, list[str]]


def read_rows(root: Path) -> Rows:
    rows: Rows = {}
    for number, line in enumerate((root / TABLE).read_text().splitlines(), 1):
        if line.strip() and not line.startswith("#"):
            module, colon, words = line.partition(":")
            if not colon or module in rows:
                sys.exit(f"{TABLE}:{number}: found {line!r}, expected one `MODULE: DEPENDENCY...` row per module")
            rows[module] = words.split()
    return rows


def expand(module: str, word: str, rows: Rows) -> set[str]:
    """Expands `word`, an item in the row of `module` in cmake/modules.txt, into the modules that it permits as
    dependencies."""
    top = module.split("/")[0]
    if word == "..":
        return {name for outer in rows[top] if not outer.startswith(".") for name in expand(top, outer, rows)}
    if word == "./*":
        return {name for name in rows if name.startswith(f"{top}/")} - {f"{top}/testing"}
    target = top + word[1:] if word.startswith("./") else word
    if target not in rows:
        sys.exit(f"{TABLE}: {module} depends on {target}, which has no row")
    return {target} | {name for name in rows if target != top and name.startswith(f"{target}/")}


def module_of(path: str, rows: Rows) -> Optional[str]:
    name = os.path.splitext(re.sub(r"^drover/", "plugin-sdk/", re.sub(r"^(app|lib)/", "", path)))[0]
    while name and name not in rows:
        name = os.path.dirname(name)
    return name or None


def sources(root: Path, rows: Rows) -> list[str]:
    folders = {"app", "lib"} | {module.split("/")[0] for module in rows}
    return sorted(str(path.relative_to(root)) for folder in folders for path in (root / folder).rglob("*")
                  if path.suffix in (".c", ".cpp", ".h", ".proto") and "node_modules" not in path.parts)


def check_includes(root: Path, path: str, rows: Rows, allowed: dict[str, set[str]]) -> Iterator[str]:
    module = module_of(path, rows)
    if not module:
        yield f"{path}:1: belongs to no module; add a row to {TABLE}"
        return
    text = (root / path).read_text(errors="replace")
    for include in INCLUDE.finditer(text):
        header = include[1]
        if "<net/" in include[0]:  # the C library's directory, not lib/net
            continue
        if header.startswith("."):
            header = os.path.normpath(os.path.join(os.path.dirname(path), header))
        target = module_of(header, rows) if "/" in header and not header.startswith("base/sys/") else None
        if target and target != module and target not in allowed[module]:
            line = text.count("\n", 0, include.start()) + 1
            yield f"{path}:{line}: {module} may not include {header}: its row in {TABLE} lacks {target}"


def check(root: Path) -> Iterator[str]:
    rows = read_rows(root)
    allowed = {module: {name for word in rows[module] for name in expand(module, word, rows)} for module in rows}
    folders: dict[str, set[str]] = {}  # top-level folders must not depend on each other through their modules either
    for module, targets in allowed.items():
        top = module.split("/")[0]
        folders.setdefault(top, set()).update({target.split("/")[0] for target in targets} - {top})
    for graph in (allowed, folders):
        try:
            graphlib.TopologicalSorter(graph).prepare()
        except graphlib.CycleError as error:
            yield f"{TABLE}: dependency cycle: {' -> '.join(reversed(error.args[1]))}"
    paths = sources(root, rows)
    parents = {os.path.dirname(module) for module in rows}
    for module in sorted(rows.keys() - parents - {module_of(path, rows) for path in paths}):
        yield f"{TABLE}: the module {module} has no files"
    for path in paths:
        if not path.endswith(TEST_SUFFIXES):
            yield from check_includes(root, path, rows, allowed)


def main() -> int:
    findings = list(check(Path(sys.argv[1]) if len(sys.argv) > 1 else Path(__file__).resolve().parents[1]))
    for finding in findings:
        print(finding)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
