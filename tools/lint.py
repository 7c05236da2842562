#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs clang-tidy on the lines added since the first release. tools/check has the linters that need no build.

Files added since 0.3.0 also get the checks of tools/clang-tidy-new-files.txt.

It reads the same unity groups as the compiler. Results are cached in ~/.cache/drover/clang-tidy by the flags and the
contents of a group and all its headers. Prints each finding, and exits 1 if there is one.
"""
import argparse
import concurrent.futures
import functools
import hashlib
import json
import os
import re
import shlex
import sys
import time
from pathlib import Path
from typing import NamedTuple, Optional

from changes import (BASE, NEWEST_BASE, ROOT, STRICT_BASE, Lines, added_files, changed_files, checked_commit,
                     in_new_lines, new_lines, run)
from linters import require_linters
from translation_units import affected, read_units

# A unity build #includes its source files, so clang-tidy reports findings in them only with --header-filter.
CLANG_TIDY = ("clang-tidy-22", "--quiet", "--header-filter=.*")
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "drover" / "clang-tidy"
CACHE_DAYS = 30
NEW_FILE_CHECKS = "tools/clang-tidy-new-files.txt"
NEWEST_FILE_CHECKS = "tools/clang-tidy-newest-files.txt"
HUGE_PAGES = "GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864"  # faster, as in ccache-launcher


class Unit(NamedTuple):
    """A translation unit. One that has not been built has no cache key, since its headers are unknown."""
    file: str
    key: Optional[str]
    options: list[str]


def digest(text: str) -> str:
    """Hashes text without the checkout's path, so that all checkouts share the cache."""
    return hashlib.sha256(text.replace(ROOT, "").encode()).hexdigest()


@functools.cache
def file_digest(path: str) -> str:
    return digest(Path(path).read_text(errors="backslashreplace")) if os.path.exists(path) else "missing"


def dependencies(build: str) -> dict[str, list[str]]:
    """Returns the files that the compiler read for each of its outputs."""
    found = {}
    for block in run("ninja", "-C", build, "-t", "deps").stdout.split("\n\n"):
        head, *files = block.split("\n    ")
        if head.endswith("(VALID)"):
            found[os.path.join(build, head.split(": #deps")[0])] = [os.path.join(build, file) for file in files]
    return found


def read_checks(path: str) -> list[str]:
    return re.sub("#.*", "", Path(ROOT, path).read_text()).split()


def units(build: str, new: Lines, only_changed: bool) -> list[Unit]:
    """Lists the translation units that have a source with new lines, or those that changed."""
    inputs = dependencies(build)
    linter = [*CLANG_TIDY, run(CLANG_TIDY[0], "--version").stdout, file_digest(os.path.join(ROOT, ".clang-tidy"))]
    candidates = read_units(Path(ROOT), Path(build))
    # A new header is checked with the sources that include it.
    strict = affected(Path(ROOT), candidates, added_files(STRICT_BASE))
    newest = affected(Path(ROOT), candidates, added_files(NEWEST_BASE))
    newest_checks = read_checks(NEWEST_FILE_CHECKS)
    strict_checks = read_checks(NEW_FILE_CHECKS) + ["-" + name.removeprefix("-") for name in newest_checks]
    if only_changed and ".clang-tidy" not in (changed := changed_files(checked_commit())):
        if NEW_FILE_CHECKS in changed:
            changed |= added_files(STRICT_BASE)
        candidates = affected(Path(ROOT), candidates, changed)
    else:
        candidates = [unit for unit in candidates if unit.sources & new.keys()]
    found = []
    for unit in candidates:
        if "drover_pch_" in unit.output:
            continue
        outputs = [os.path.join(build, word) for word in shlex.split(unit.command) if word.endswith((".o", ".pch"))]
        checks = strict_checks + (newest_checks if unit in newest else [])
        key, options = None, ["--checks=" + ",".join(checks)] if unit in strict else []
        if all(output in inputs for output in outputs):
            contents = {file_digest(path) for output in outputs for path in inputs[output] if not path.endswith(".pch")}
            key = digest("\n".join([*linter, *options, unit.command, *sorted(contents)]))
        found.append(Unit(unit.file, key, options))
    return found


def compilation_database(build: str) -> str:
    """Returns the directory with the compile commands for clang-tidy. If the compiler is another version of Clang,
    these omit its precompiled headers, which clang-tidy cannot read."""
    entries = json.loads(Path(build, "compile_commands.json").read_text())
    version = run(shlex.split(entries[0]["command"])[0], "-dumpversion").stdout.strip()
    if f"version {version}" in run(CLANG_TIDY[0], "--version").stdout:
        return build
    for entry in entries:
        command = re.sub(r" -Xclang -include-pch -Xclang \S+", "", entry["command"])
        entry["command"] = f"{command} -Wno-unknown-warning-option"
    directory = Path(build, "clang-tidy")
    directory.mkdir(exist_ok=True)
    (directory / "compile_commands.json").write_text(json.dumps(entries))
    return str(directory)


def check(options: list[str], new: Lines, unit: Unit) -> list[str]:
    if unit.key and (CACHE / unit.key).exists():
        (CACHE / unit.key).touch()
        return list(in_new_lines((CACHE / unit.key).read_text(), new))
    done = run("env", HUGE_PAGES, *CLANG_TIDY, *options, *unit.options, unit.file)
    if done.returncode != 0:
        return [f"{unit.file}: clang-tidy failed:\n{done.stdout[:4000]}{done.stderr[-2000:]}"]
    warnings = "\n".join(line.removeprefix(ROOT + "/") for line in done.stdout.splitlines() if ": warning: " in line)
    if unit.key:
        partial = CACHE / f"{unit.key}.{os.getpid()}"
        partial.write_text(warnings)
        partial.replace(CACHE / unit.key)
    return list(in_new_lines(warnings, new))


def spare_older_files(findings: set[str]) -> set[str]:
    """Drops what the checks for new files have found in the older files of the same translation unit."""
    added, newest = added_files(STRICT_BASE), added_files(NEWEST_BASE)
    newest_checks = set(read_checks(NEWEST_FILE_CHECKS))
    everywhere = set(run(CLANG_TIDY[0], "--list-checks").stdout.split())

    def applies(finding: str) -> bool:
        match = re.fullmatch(r"([^:]+):.* \[((?:bugprone|performance)-\S+)\]", finding)
        if not match or not everywhere.isdisjoint(checks := match[2].split(",")):
            return True
        return match[1] in (newest if newest_checks.issuperset(checks) else added)
    return set(filter(applies, findings))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--changed", action="store_true", help="only the code that changed since tools/checked-commit")
    parser.add_argument("build", nargs="?", default=os.path.join(ROOT, "build/release"),
                        help="an up-to-date build, with its tests (default: build/release)")
    args = parser.parse_args()
    build = os.path.abspath(args.build)
    if not os.path.exists(os.path.join(build, "compile_commands.json")):
        sys.exit(f"lint: {build} has no compile_commands.json (run ./run-tests build)")
    require_linters(CLANG_TIDY[0])
    CACHE.mkdir(parents=True, exist_ok=True)
    for entry in CACHE.iterdir():
        if entry.stat().st_mtime < time.time() - CACHE_DAYS * 86400:
            entry.unlink()
    new = new_lines(BASE)
    options = ["-p", compilation_database(build)]
    todo = units(build, new, args.changed)
    findings: set[str] = set()
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for count, found in enumerate(pool.map(functools.partial(check, options, new), todo), 1):
            findings.update(found)
            if count % 25 == 0:
                print(f"    [{count}/{len(todo)}]", flush=True)
    findings = spare_older_files(findings)
    print(*sorted(findings), f"lint: {len(todo)} translation units, {len(findings)} findings", sep="\n")
    return 1 if findings or not (todo or args.changed) else 0


if __name__ == "__main__":
    sys.exit(main())
