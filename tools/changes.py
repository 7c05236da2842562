# SPDX-License-Identifier: Apache-2.0
"""Finds the lines added since the first release. Linters report only those, so no change has to clean up older code."""
import functools
import os
import re
import subprocess
import sys
import tempfile
from typing import Iterator

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
BASE = "b75859211e778bdfab5ca675bba9b58eaa41b713"  # the first release
STRICT_BASE = "1e678f710724b8213b4efee9bb40b60b5c9a624a"  # files added after this release get more checks
NEWEST_BASE = "440fca4ed2bbeb779205b08b18cc05d128bd273f"  # and after this commit, those of later linters
FINDING = re.compile(r"^(?P<path>[^:\s][^:]*):(?P<line>\d+):(?P<rest>.*)$")
Lines = dict[str, set[int]]


def run(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, errors="replace", check=False)


def git(*args: str) -> str:
    done = run("git", "-c", "core.quotePath=false", *args)
    if done.returncode != 0:
        sys.exit(f"lint: git {' '.join(args[:2])}: {done.stderr.strip()}\n"
                 f"lint: needs the history since {BASE[:7]} (in a shallow clone: git fetch --unshallow)")
    return done.stdout


def checked_commit() -> str:
    """Returns the last commit on which clang-tidy and the sanitizers passed for all code."""
    with open(os.path.join(ROOT, "tools/checked-commit"), encoding="utf-8") as file:
        return file.read().strip()


@functools.cache
def at_current_paths(commit: str) -> str:
    """Returns the commit's tree, with each file where later commits have moved it.

    A diff would not recognize a file that has been both moved and rewritten, so this follows the commits one by one.
    """
    listing = git("ls-tree", "-r", "-z", commit).split("\0")[:-1]
    entries = {path: entry for entry, path in (line.split("\t", 1) for line in listing)}
    renames = git("log", "--reverse", "--topo-order", "--diff-filter=R", "--find-renames", "-l0", "--name-status", "-z",
                  "--format=", f"{commit}..HEAD").split("\0")
    for old, new in zip(renames[1::3], renames[2::3]):
        if old in entries:
            entries[new] = entries.pop(old)
    with tempfile.TemporaryDirectory() as directory:
        environment = {**os.environ, "GIT_INDEX_FILE": f"{directory}/index"}
        subprocess.run(["git", "update-index", "-z", "--index-info"], cwd=ROOT, env=environment, text=True, check=True,
                       input="".join(f"{entry}\t{path}\0" for path, entry in entries.items()))
        return subprocess.check_output(["git", "write-tree"], cwd=ROOT, env=environment, text=True).strip()


def changed_files(since: str) -> set[str]:
    """Returns the files that differ from a commit, including uncommitted and untracked ones.

    Moves do not count, and neither do the #include lines that they change.
    """
    diff = git("diff", "--unified=0", '--ignore-matching-lines=^#include "', "--no-renames", "--no-color",
               "--no-ext-diff", "--dst-prefix=b/", at_current_paths(since), "--")
    untracked = git("ls-files", "--others", "--exclude-standard", "-z").split("\0")[:-1]
    return {*re.findall(r"^\+\+\+ b/(.*?)\t?$", diff, re.M), *untracked}


def added_files(since: str) -> set[str]:
    """Returns the files added since a commit, including untracked ones. Moved files do not count."""
    added = git("diff", "--name-only", "--diff-filter=A", "--find-renames", "-l0", "-z", at_current_paths(since), "--")
    return set((added + git("ls-files", "--others", "--exclude-standard", "-z")).split("\0")) - {""}


def new_lines(since: str) -> Lines:
    """Returns the lines added or changed since a commit, by file. Moved and copied files do not count."""
    lines: Lines = {}
    path = ""
    diff = git("diff", "--unified=0", "--find-copies-harder", "-l0", "--no-color", "--no-ext-diff",
               "--dst-prefix=b/", at_current_paths(since))  # the user's configuration may set another prefix
    for line in diff.splitlines():
        if line.startswith("+++ "):
            path = line[6:] if line.startswith("+++ b/") else ""
        elif path and (hunk := re.match(r"@@ -\S+ \+(\d+)(?:,(\d+))? @@", line)):
            first, count = int(hunk[1]), int(hunk[2] or 1)
            lines.setdefault(path, set()).update(range(first, first + count))
    for path in git("ls-files", "--others", "--exclude-standard", "-z").split("\0"):
        if path:
            with open(os.path.join(ROOT, path), "rb") as file:
                lines[path] = set(range(1, file.read().count(b"\n") + 2))
    return {path: numbers for path, numbers in lines.items() if numbers and os.path.isfile(os.path.join(ROOT, path))}


def in_new_lines(output: str, new: Lines) -> Iterator[str]:
    """Yields the findings in a linter's `output` that concern the lines in `new`, with paths relative to the
    checkout."""
    for line in output.splitlines():
        found = FINDING.match(line)
        if not found:
            continue
        path = os.path.relpath(os.path.join(ROOT, found["path"]), ROOT)
        if int(found["line"]) in new.get(path, set()):
            yield f"{path}:{found['line']}:{found['rest']}"
