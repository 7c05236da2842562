#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""House rules as a test (`ctest -L style`): file heads, unlisted sources,
dead links and stale quotations in docs. Prints each finding as path:line: what, and exits 1 when there is one.

A long source file gets a line of advice, which is not a finding.

Quotations: `<!-- quote: examples/plugins/x.cpp [part] -->` in a page is followed by a code block with exactly what stands
between `// [part]` and `// [/part]` in that compiled file (`tools/tidy.py --quote` writes it).
"""
import functools
import itertools
import os
import re
import subprocess
import sys
import textwrap

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
LINES_ADVISED = 500
SOURCE = (".h", ".cpp", ".c")
HEADED = (".hcl", ".mod")  # have an SPDX line too, but for the tests' data, which is as it was written or recorded
DATA = ("/seeds/", "/fuzz_seeds/", "tests/golden/", "tests/released/e55347d7/", "tests/released/eb9e835e/",
        "tests/released/1e678f71/", "tests/released/e356be77/")
# Banned in rooms that must be pure: no clock, thread, randomness, environment or file of their own.
PURE = ("server-lite/membership/gossip/", "server-lite/log/raft/", "server-lite/fsm/", "server-lite/state/",
        "server-lite/admission/", "server-lite/legacy/", "server-lite/testing/gossip_simulation",
        "app/simulator/replay/", "server-lite/scheduler/", "lib/hcl/", "lib/template/", "agent/task/task_machine",
        "agent/task/restart_policy", "agent/alloc/alloc_machine", "agent/alloc/coordinator", "agent/alloc/diff",
        "agent/alloc/health", "agent/alloc/start_gate")
IMPURE = re.compile(r"\b(unix_now|mono_now|new_uuid|getenv|std::thread|random_device|system_clock::now|"
                    r"steady_clock::now|::open\(|std::ifstream)\b")
# Only lib/model/endings.cpp may decide anything by an allocation's descriptions. The redactor only rewrites one.
READS_DESCRIPTION = re.compile(r"(desired|client)_description\(\)\s*([!=]=|\.(starts_with|ends_with|find)\()|"
                               r"[!=]= [\w.>-]+(desired|client)_description\(\)")
MAY_READ_DESCRIPTIONS = ("lib/model/endings.cpp", "server-lite/auth/redactor.h", "_test.cpp")
# Nor may code decide by an error's message, a response's body or an event's message. {} is an expression for the text.
MATCHES_TEXT = (r"{0}(?:\.(?:r?find|starts_with|ends_with|contains)\((?!')|"
                r' [!=]= (?:"[A-Z]|[\w:]*\bk[A-Z]))')
READS_MESSAGE = re.compile(MATCHES_TEXT.format(
    r"(?:(?:[eE]rror(?:\(\))?(?:\.|->)|last\.|display_)message\(\)|(?:\.|->)error\(\)|"
    r"(?:reply|response)(?:\.|->)body)"))
MESSAGE_ALIAS = re.compile(r"\b(\w+) = [\w.>()-]*(?:\.|->)message\(\);")
# These derive typed values from the texts of older versions, or reword errors for the terminal.
MESSAGE_TRANSLATORS = ("lib/ports/reason_codec.cpp", "lib/model/endings.cpp", "lib/model/volume_refusal.h",
                       "app/cli/framework/error_text.cpp", "app/cli/job/plain_error.cpp")
# These match the errors of other programs, which have no reason.
READS_FOREIGN_ERRORS = (
    "agent/host/driver.h", "agent/host/supervisor_device.cpp", "app/cli/doctor/gpu_checks.cpp",  # plugins
    "app/cli/submit/terminal_session.cpp", "app/migrate/start/start_check.cpp",  # plugins
    "app/cli/doctor/bridge_checks.cpp", "app/cli/doctor/checks.h",
    "drivers/images/pull.cpp",  # iptables, the kernel, skopeo
    "drivers/bundle/container_driver.cpp", "drivers/docker/docker_start.cpp",  # runc, Docker
    "devices/nvidia/gpu_watch.cpp", "server-lite/auth/login/oidc.cpp",  # NVML, identity providers
    "server-lite/log/etcd/client.cpp", "server-lite/log/etcd/lead.cpp")
# Only the table in server-lite/state/feature_level.h gives a feature its level.
COMPARES_LEVEL = re.compile(
    r"(?:\bfeature_level\((?:[^()]|\([^()]*\))*\)|\bfeatures(?:->|\.)level\(\)|\.feature_level\b)"
    r"\s*(?:[<>]=?|[!=]=)\s*(?:[1-9]|k[A-Z])|\bconstexpr uint32_t k(?!(?:Base)?FeatureLevel\b)\w*Level\b")
SEARCHES_BYTES = re.compile(r"(?:\bbytes|SerializeAsString)\(\)\.(?:r?find|contains)\(")
# A server is given time, chance and threads by its Runtime; only what listens to the network has threads of its own.
RUNTIME = ("server-lite/runtime/", "server-lite/rpc/tcp_listener", "server-lite/rpc/grpc_listener",
           "server-lite/membership/gossip_io/", "server-lite/log/log_thread")
AMBIENT = re.compile(r"(?<!runtime\.)(?<!runtime_\.)\b(unix_now|mono_now|new_uuid|std::j?thread|std::async|"
                     r"random_device|(system|steady)_clock::now|clock_gettime|getrandom|sleep_for)\b")
# Modules that work as root where tasks can write. They reach files through Directory (lib/base/directory.h).
CONFINED = ("agent/alloc/", "agent/allocdir/", "agent/artifacts/", "agent/logs/follow", "agent/node_service",
            "agent/remote/", "agent/task/", "agent/templates/", "agent/storage/volumes/disk",
            "lib/base/volume_access",
            "drivers/common/alloc_", "drivers/common/command_path", "drivers/common/mount_targets",
            "drivers/container/container_",
            "drivers/docker/log_collector", "drivers/exec/", "drivers/java/", "drivers/bundle/bundle.",
            "drivers/bundle/cdi_edits", "drivers/oci/image_", "drivers/bundle/runtime",
            "drivers/bundle/container_driver", "drivers/bundle/root_guards", "drivers/bundle/task_bundle",
            "drivers/qemu/qemu_command", "drivers/qemu/qemu_image", "drivers/raw_exec/",
            "plugin-sdk/process/process_driver")
PATH_CALL = re.compile(
    r"(?:(?<![\w>])::(?:open|openat|creat|fopen|opendir|l?stat|statx|fstatat|statv?fs|access|faccessat|realpath|"
    r"(?:mkdir|mkfifo|mknod|unlink|rename|link|symlink|readlink)(?:at2?)?|rmdir|remove|l?chown|fchownat|chmod|fchmodat|"
    r"truncate|utimensat|l?[gs]etxattr|mount|umount2?|chdir|mko?stemp|mkdtemp|inotify_add_watch)|"
    r"std::(?:fopen|rename)|"
    r"(?<![\w.>])(?:read_file|write_file|write_file_durable|make_private_file|"
    r"make_dirs|remove_tree|list_dir|path_exists))"
    r'\((?!"/[^"]*"[,)])|std::filesystem|std::[io]?fstream|archive_(?:read|write)_disk')
BY_DESCRIPTOR = re.compile(r"\bproc_path\(\)|\bAT_EMPTY_PATH\b")
TRUSTED = "// trusted path: "
# nlohmann's parser and serializer are slow to compile, so product code calls them through lib/base/json.h.
JSON_CALL = re.compile(r"(?:\.|->)dump\(|\b(?:(?:ordered_)?json|Json|Claims|Document|Record)::(?:parse|accept)\(")
JSON_CALLERS = ("lib/base/json.cpp", "lib/base/log.cpp", "app/api/audit/trail.cpp")  # the last two write ordered_json
TEST_CODE = re.compile(r"^(tests|examples)/|(_test|_fuzz|_fixture|/test_\w+)\.(cpp|h)$")


def files():
    out = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, check=True).stdout
    return [p for p in out.decode().split("\0") if p and os.path.isfile(os.path.join(ROOT, p))]


def check_head(path, text, findings):
    if "SPDX-License-Identifier: Apache-2.0" not in "\n".join(text.split("\n")[:3]):
        findings.append(f"{path}:1: no SPDX line")


def check_source(path, text, findings):
    lines = text.split("\n")
    check_head(path, text, findings)
    if path.endswith(".h") and "#pragma once" not in text:
        findings.append(f"{path}:1: no #pragma once")
    pure = any(path.startswith(p) for p in PURE) and not path.endswith("_test.cpp")
    given = (path.startswith(("server-lite/", "app/simulator/")) and not path.startswith(RUNTIME)
             and not path.endswith(("_test.cpp", "_bench.cpp", "_fixture.h", "/testing.h")))
    for number, line in enumerate(lines, 1):
        if len(line) > 120:
            findings.append(f"{path}:{number}: line of {len(line)} characters (at most 120)")
        if READS_DESCRIPTION.search(line) and not path.endswith(MAY_READ_DESCRIPTIONS):
            findings.append(f"{path}:{number}: use the typed values of lib/model/endings.h: {line.strip()}")
        if pure and IMPURE.search(re.sub(r"//.*", "", line)):
            findings.append(f"{path}:{number}: not allowed in a pure core: {line.strip()}")
        elif given and AMBIENT.search(re.sub(r"//.*", "", line)):
            findings.append(f"{path}:{number}: ask the Runtime (server-lite/runtime): {line.strip()}")


def check_text_matches(path: str, text: str, findings: list[str]) -> None:
    if TEST_CODE.search(path) or "/testing/" in path:
        return
    may_match = path.endswith(MESSAGE_TRANSLATORS + READS_FOREIGN_ERRORS)
    aliases: list[str] = []  # the variables of the current function that hold a message
    for number, line in enumerate(text.split("\n"), 1):
        aliases = [] if line == "}" else aliases + MESSAGE_ALIAS.findall(line)
        by_alias = any(re.search(MATCHES_TEXT.format(rf"\b{name}"), line) for name in aliases)
        only_shortens = ".substr(0, " in line
        if (by_alias or READS_MESSAGE.search(line)) and not may_match and not only_shortens:
            findings.append(f"{path}:{number}: use an ErrorReason or a typed field: {line.strip()}")
        if COMPARES_LEVEL.search(line):
            findings.append(f"{path}:{number}: use has(state, Feature::...): {line.strip()}")
        if SEARCHES_BYTES.search(line):
            findings.append(f"{path}:{number}: read the field instead of searching bytes: {line.strip()}")


def check_path_calls(path, text, findings):
    """In CONFINED modules, a call by path needs a TRUSTED comment on its line, or alone on the line above."""
    if not path.startswith(CONFINED) or re.search(r"(_test|_fuzz|_fixture|/test_\w+)\.(cpp|h)$", path):
        return
    lines = text.split("\n")
    for number, (above, line) in enumerate(zip([""] + lines, lines), 1):
        code = re.sub(r"(^|\s)//.*", "", line)
        trusted = TRUSTED in line or above.lstrip().startswith(TRUSTED)
        if PATH_CALL.search(code) and not BY_DESCRIPTOR.search(code) and not trusted:
            findings.append(f"{path}:{number}: use Directory (base/directory.h), or add `{TRUSTED}REASON`")


def check_json_calls(path: str, text: str, findings: list[str]) -> None:
    if path in JSON_CALLERS or TEST_CODE.search(path):
        return
    for number, line in enumerate(text.split("\n"), 1):
        if JSON_CALL.search(line):
            findings.append(f"{path}:{number}: use try_parse_json() or dump_json() (base/json.h)")


def check_listed(all_files, findings):
    """Every .cpp and .c is named in some CMakeLists.txt (or cmake file) above it."""
    lists = {p: open(os.path.join(ROOT, p)).read() for p in all_files
             if p.endswith("CMakeLists.txt") or p.endswith(".cmake")}
    for path in all_files:
        if not path.endswith((".cpp", ".c")) or path.startswith("app/cli/plugin/templates/"):  # embedded by a glob
            continue
        name = os.path.basename(path)
        stem = re.sub(r"(_test|_fuzz)?\.(cpp|c)$", "", name)
        if not any(name in text or re.search(rf"\b{re.escape(stem)}\b", text) for where, text in lists.items()
                   if path.startswith(os.path.dirname(where)) or where.endswith(".cmake")):
            findings.append(f"{path}:1: in no CMakeLists.txt")


def advise_on_length(lengths: dict[str, int]) -> None:
    for path, length in sorted(lengths.items()):
        if length > LINES_ADVISED:
            print(f"{path}:1: advice: {length} lines; check that the file has one job")


@functools.cache
def heading_anchors(page: str) -> set[str]:
    """Returns the anchors that GitHub gives the page's headings."""
    with open(page) as f:
        prose = re.sub(r"(?ms)^```.*?^```", "", f.read())
    anchors: set[str] = set()
    for heading in re.findall(r"(?m)^#+ (.*)", prose):
        name = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
        candidates = itertools.chain([name], (f"{name}-{n}" for n in itertools.count(1)))
        anchors.add(next(anchor for anchor in candidates if anchor not in anchors))
    return anchors


def check_links(path, text, findings):
    for number, line in enumerate(text.split("\n"), 1):
        for target, anchor in re.findall(r"\]\(([^)#\s]*)(?:#([^)]*))?\)", line):
            if "://" in target or target.startswith("mailto:"):
                continue
            full = os.path.normpath(os.path.join(ROOT, os.path.dirname(path), target or os.path.basename(path)))
            if not os.path.exists(full):
                findings.append(f"{path}:{number}: dead link {target}")
            elif anchor and full.endswith(".md") and anchor not in heading_anchors(full):
                findings.append(f"{path}:{number}: dead link {target}#{anchor}: the page has no such heading")


def quoted(source, part):
    """The lines between the two markers without their common indent and without markers of other parts; None: absent."""
    full = os.path.join(ROOT, source)
    if not os.path.exists(full):
        return None
    with open(full) as f:
        lines = f.read().split("\n")
    begin = [i for i, line in enumerate(lines) if line.strip() == f"// [{part}]"]
    end = [i for i, line in enumerate(lines) if line.strip() == f"// [/{part}]"]
    if len(begin) != 1 or len(end) != 1 or end[0] < begin[0]:
        return None
    body = [line for line in lines[begin[0] + 1:end[0]] if not re.fullmatch(r"\s*// \[/?\w+\]", line)]
    return textwrap.dedent("\n".join(body)) + "\n"


def check_quotes(path, text, findings, rewrite):
    def block(match):
        wanted = quoted(match.group(2), match.group(3))
        number = text.count("\n", 0, match.start()) + 1
        if wanted is None:
            findings.append(f"{path}:{number}: {match.group(2)} has no part [{match.group(3)}]")
        elif match.group(4) != wanted:
            if rewrite:
                return f"{match.group(1)}```cpp\n{wanted}```"
            findings.append(f"{path}:{number}: differs from {match.group(2)} [{match.group(3)}] (tools/tidy.py --quote)")
        return match.group(0)
    marker = r"(<!-- quote: (\S+) \[(\w+)\] -->\n)"
    new = re.sub(marker + r"```cpp\n(.*?)```", block, text, flags=re.S)
    if len(re.findall(marker, text)) != len(re.findall(marker + r"```cpp\n", text)):
        findings.append(f"{path}:1: a quotation without a code block after it")
    if new != text:
        with open(os.path.join(ROOT, path), "w") as f:
            f.write(new)


def main():
    all_files = files()
    findings, lengths = [], {}
    for prefix in PURE + RUNTIME + CONFINED + JSON_CALLERS:  # after a move, a stale prefix would silently match nothing
        if not any(path.startswith(prefix) for path in all_files):
            findings.append(f"tools/tidy.py:1: no file matches {prefix}")
    for path in all_files:
        if path.endswith((".png", ".bin")) or "/seeds/" in path:
            continue
        with open(os.path.join(ROOT, path), errors="replace") as f:
            text = f.read()
        if path.endswith("_test.py") and "__main__" not in text:
            findings.append(f"{path}:1: no `if __name__ == \"__main__\"`, so it would pass without running a case")
        if path.endswith(SOURCE):
            lengths[path] = text.count("\n")
            check_source(path, text, findings)
            check_text_matches(path, text, findings)
            check_path_calls(path, text, findings)
            check_json_calls(path, text, findings)
        elif path.endswith(HEADED) and not any(part in path for part in DATA):
            check_head(path, text, findings)
        elif path.endswith(".md"):
            check_links(path, text, findings)
            check_quotes(path, text, findings, "--quote" in sys.argv)
    check_listed(all_files, findings)
    advise_on_length(lengths)
    for finding in findings:
        print(finding)
    print(f"tidy: {len(lengths)} sources, {len(findings)} findings")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
