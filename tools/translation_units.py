# SPDX-License-Identifier: Apache-2.0
"""Lists the translation units of a build, and finds the sources that a set of changed files affects directly."""
import json
import os
import re
import shlex
from pathlib import Path
from typing import Iterable, NamedTuple

from dependencies import INCLUDE

IMPORT = re.compile(r'^import (?:public )?"([^"]+)"', re.M)
INCLUDE_ROOTS = (".", "app", "lib", "plugin-sdk/include")


class Unit(NamedTuple):
    file: str  # a source file, or the generated file of a unity group
    command: str
    output: str  # relative to the build directory
    sources: frozenset[str]  # relative to the checkout


def read_units(root: Path, build: Path) -> list[Unit]:
    units = []
    for entry in json.loads((build / "compile_commands.json").read_text()):
        file, words = entry["file"], shlex.split(entry["command"])
        sources = re.findall(r'#include "([^"]+)"', Path(file).read_text()) if "/Unity/" in file else [file]
        units.append(Unit(file, entry["command"], words[words.index("-o") + 1],
                          frozenset(os.path.relpath(source, root) for source in sources)))
    return units


def includers(root: Path, sources: Iterable[str]) -> dict[str, set[str]]:
    """Maps each header of the checkout that the sources use to the files that include it directly."""
    found: dict[str, set[str]] = {}
    pending = [source for source in sources if not source.endswith(".pb.cc") and (root / source).is_file()]
    while pending:
        path = pending.pop()
        for name in (IMPORT if path.endswith(".proto") else INCLUDE).findall((root / path).read_text(errors="replace")):
            name = re.sub(r"(\.grpc)?\.pb\.h$", ".proto", name)
            for folder in (os.path.dirname(path), *INCLUDE_ROOTS):
                header = os.path.normpath(os.path.join(folder, name))
                if (root / header).is_file():
                    if header not in found:
                        pending.append(header)
                    found.setdefault(header, set()).add(path)
                    break
    return found


def affected(root: Path, units: list[Unit], changed: Iterable[str]) -> list[Unit]:
    """Returns the units with a changed source, the test beside it, or a source that includes a changed header.

    A header that no source includes directly is followed through the headers that include it. A proto file counts as
    its generated header.
    """
    sources = {source for unit in units for source in unit.sources}
    users = includers(root, sources)
    pending = list(changed)
    selected = set(pending) | {re.sub(r"\.(h|cpp)$", "_test.cpp", path) for path in pending}
    while pending:
        direct = users.get(pending.pop(), set())
        added = (direct & sources or direct) - selected
        selected |= added
        pending += added
    return [unit for unit in units if unit.sources & selected]
