#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Linters for lines that are newer than the first release: clang-format, clang-tidy, flake8 and shellcheck; mypy for
Python files that are.

    tools/lint.py [BUILD_DIR]     the build folder says how files are compiled (default build/dev, which must be built)

Prints each finding as path:line: what, and exits 1 when there is one. Older lines are left as they are, so that no
change has to tidy up its neighbourhood.
"""
import concurrent.futures
import json
import os
import re
import subprocess
import sys
from typing import Iterable, Iterator

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
BASE = "b75859211e778bdfab5ca675bba9b58eaa41b713"  # the first release
CPP = (".h", ".cpp", ".c")
FINDING = re.compile(r"^(?P<path>[^:\s][^:]*):(?P<line>\d+):(?P<rest>.*)$")
Lines = dict[str, set[int]]


def run(*command: str) -> subprocess.CompletedProcess[str]:
    # Python finds what tests import from one another where they do.
    env = dict(os.environ, MYPYPATH=os.path.join(ROOT, "tests", "support"))
    return subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, errors="replace", check=False)


def git(*args: str) -> str:
    done = run("git", "-c", "core.quotePath=false", *args)
    if done.returncode != 0:
        sys.exit(f"lint: git {' '.join(args[:2])}: {done.stderr.strip()}\n"
                 f"lint: needs the history since {BASE[:7]} (in a shallow clone: git fetch --unshallow)")
    return done.stdout


def new_lines(since: str) -> Lines:
    """What was added or changed since that commit, by file; what was only moved or copied is not new."""
    lines: Lines = {}
    path = ""
    for line in git("diff", "--unified=0", "--find-copies-harder", "--no-color", "--no-ext-diff", since).splitlines():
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


def ranges(numbers: Iterable[int]) -> list[tuple[int, int]]:
    out: list[tuple[int, int]] = []
    for number in sorted(numbers):
        if out and out[-1][1] == number - 1:
            out[-1] = (out[-1][0], number)
        else:
            out.append((number, number))
    return out


def in_new_lines(output: str, new: Lines) -> Iterator[str]:
    """The findings of a tool that stand in new lines, as path:line: what, with the path below the checkout."""
    for line in output.splitlines():
        found = FINDING.match(line)
        if not found:
            continue
        path = os.path.relpath(os.path.join(ROOT, found["path"]), ROOT)
        if int(found["line"]) in new.get(path, set()):
            yield f"{path}:{found['line']}:{found['rest']}"


def is_shell(path: str) -> bool:
    with open(os.path.join(ROOT, path), "rb") as file:
        return bool(re.match(rb"#!\s*\S*(/env )?\S*\b(sh|bash|dash)\b", file.readline()))


def check_format(new: Lines) -> list[str]:
    findings = []
    for path in sorted(new):
        if path.endswith(CPP):
            where = [f"--lines={first}:{last}" for first, last in ranges(new[path])]
            done = run("clang-format-16", "--dry-run", *where, path)
            findings += [f"{m[1]}:{m[2]}: not as clang-format writes it (docs/contributing.md has the command)"
                         for m in re.finditer(r"^([^:\n]+):(\d+):\d+: (?:warning|error):", done.stderr, re.M)]
    return findings


def targets(build: str, new: Lines) -> dict[str, set[str]]:
    """Sources with something new by the target that compiles them, those with most flags first. A target is named by
    the folder of its batches: clang-tidy finds out by itself how the neighbours of a file there are compiled."""
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as file:
        compiled = {entry["file"]: len(entry["command"].split()) for entry in json.load(file)}
    sources = {os.path.join(ROOT, path) for path in new if path.endswith((".cpp", ".c"))}
    members: dict[str, set[str]] = {}
    flags: dict[str, int] = {}
    for path, count in compiled.items():
        if "/Unity/" in path:
            with open(path, encoding="utf-8") as file:
                batch = sources.intersection(re.findall(r'#include "([^"]+)"', file.read()))
        else:
            batch = sources.intersection([path])
        if batch:
            members.setdefault(os.path.dirname(path) if "/Unity/" in path else path, set()).update(batch)
            flags[os.path.dirname(path) if "/Unity/" in path else path] = count
    return {target: members[target] for target in sorted(members, key=lambda name: (-flags[name], name))}


def check_tidy(build: str, new: Lines) -> list[str]:
    def tidy(target: str, sources: Iterable[str], name: str) -> tuple[str, set[str]]:
        """What it says of these sources, read in one go, and those that do not compile so."""
        path = target
        if not os.path.isfile(target):
            path = os.path.join(target, name)
            with open(path, "w", encoding="utf-8") as file:
                file.writelines(f'#include "{source}"\n' for source in sorted(sources))
        # All that a file includes counts as a header, also the sources here.
        done = run("clang-tidy-16", "-p", build, "--quiet", "--header-filter=.*", "--extra-arg=-ferror-limit=0", path)
        errors = set(re.findall(r"^(/[^:\n]+):\d+:\d+: error: ", done.stdout, re.M))
        if done.returncode != 0 and not errors:
            return f"{path}:0: clang-tidy failed: {done.stderr.strip()[-2000:]}", set()
        if not errors <= set(sources):
            # An error in a header is the fault of the sources that its notes name, or else of any of them.
            errors |= set(re.findall(r"^(/[^:\n]+):\d+:\d+: note: in instantiation of ", done.stdout, re.M))
            errors = errors.intersection(sources) or set(sources)
        found = [line for line in done.stdout.splitlines()
                 if ": warning: " in line and line.split(":")[0] not in errors]
        return "\n".join(found), errors

    def tidy_room(room: dict[str, set[str]]) -> str:
        """Reads all of a room in one go, since headers cost more than what uses them. Where names clash, or a target
        needs flags of its own, its files are read again by themselves."""
        output, errors = tidy(next(iter(room)), set().union(*room.values()), "new_lines_of_room.cxx")
        texts = [output]
        for target, sources in room.items():
            if again := sources & errors:
                errors -= again
                output, clashing = tidy(target, again, "new_lines.cxx")
                texts.append(output)
                for path in sorted(clashing):  # the build has them in different batches
                    output, failed = tidy(target, [path], "new_lines.cxx")
                    texts.append(f"{path}:0: clang-tidy failed: it does not compile" if failed else output)
        return "\n".join(texts)

    rooms: dict[str, dict[str, set[str]]] = {}
    seen: set[str] = set()
    for target, sources in targets(build, new).items():
        if sources - seen:
            rooms.setdefault(target.split("/CMakeFiles/")[0], {})[target] = sources - seen
            seen |= sources
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        # The largest first, so that none is left over at the end.
        output = "\n".join(pool.map(tidy_room, sorted(rooms.values(), key=lambda room: -sum(map(len, room.values())))))
    failed = [line for line in output.splitlines() if ":0: clang-tidy failed" in line]
    return failed + sorted(set(in_new_lines(output, new)))


def check_python(new: Lines) -> list[str]:
    files = sorted(path for path in new if path.endswith(".py"))
    if not files:
        return []
    findings = list(in_new_lines(run("flake8", "--max-line-length=120", *files).stdout, new))
    old = set(git("ls-tree", "-r", "--name-only", "-z", BASE).split("\0"))
    if fresh := [path for path in files if path not in old]:
        # skip: what older files declare is not typed, and no finding here.
        typed = run("mypy", "--strict", "--follow-imports=skip", "--no-error-summary", "--cache-dir=/dev/null", *fresh)
        findings += typed.stdout.splitlines() + typed.stderr.splitlines()
    return findings


def check_shell(new: Lines) -> list[str]:
    files = sorted(path for path in new if is_shell(path))
    if not files:
        return []
    # SC2317 takes functions for dead that another function is given to call.
    done = run("shellcheck", "--format=gcc", "--external-sources", "--exclude=SC2317", *files)
    return list(in_new_lines(done.stdout, new))


def main() -> int:
    build = os.path.abspath(sys.argv[1] if len(sys.argv) > 1 else os.path.join(ROOT, "build/dev"))
    new = new_lines(BASE)
    findings = check_format(new) + check_python(new) + check_shell(new) + check_tidy(build, new)
    print("\n".join(findings + [f"{len(new)} files with new lines, {len(findings)} findings"]))
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
