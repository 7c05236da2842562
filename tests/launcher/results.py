# SPDX-License-Identifier: Apache-2.0
"""The result of one ctest entry, with the names of its failed and skipped cases."""
import dataclasses
import json
import re
from pathlib import Path

SKIP_EXIT_CODE = 77

# The only skips that CI accepts, as regular expressions over the test's name, a space, and the case's name.
EXPECTED_SKIPS = (
    r"gpus ThisMachine\b",  # needs a real GPU
    # These cases need cgroup v2. tests/host/unified_cgroup_test.py also runs them, and fails if they are skipped.
    r"cgroup UnifiedCgroup\.GroupsBelowProcessesAreRefused\b",
    r"driver_conformance Drivers/LimitsTest\.TasksAreNotProtectedAsTheAgentIs/",  # needs CAP_SYS_RESOURCE
)

# These patterns match GoogleTest's output. tests/support/require.py reports skipped Python tests in that format too.
_SKIPPED = re.compile(r"\[  SKIPPED \] ([A-Za-z_][\w/.]*)(: .*)?")
_FAILED = re.compile(r"\[  FAILED  \] ([A-Za-z_][\w/.]*)|(?:FAIL|ERROR): \w+ \(__main__\.([\w.]+)\)")
_FAILURE_START = re.compile(r".*: Failure$|(FAIL|ERROR): \w+ \(|launcher: |==\d+==ERROR: ")
_EXCERPT_LINES, _EXCERPT_COLUMNS = 25, 300
_UNITTEST_SKIPS = re.compile(r"OK \(.*skipped=(\d+)")


@dataclasses.dataclass
class Result:
    name: str
    exit_code: int = 0
    seconds: float = 0
    cpu_seconds: float = 0
    failed: list[str] = dataclasses.field(default_factory=list)
    skipped: list[str] = dataclasses.field(default_factory=list)
    excerpt: list[str] = dataclasses.field(default_factory=list)  # the output from the first failure on
    skip_reason: str | None = ""  # of the current GoogleTest case; None if it is on the next line

    @property
    def ok(self) -> bool:
        return self.exit_code in (0, SKIP_EXIT_CODE)

    def read_line(self, line: str) -> None:
        """Records the case that a line of the test's output reports as skipped or failed."""
        if (self.excerpt or _FAILURE_START.match(line)) and len(self.excerpt) < _EXCERPT_LINES:
            self.excerpt.append(line.rstrip()[:_EXCERPT_COLUMNS])
        if found := _SKIPPED.match(line):
            # GoogleTest lists its skipped cases again at the end, without their reasons.
            if found[2] or all(case.partition(": ")[0] != found[1] for case in self.skipped):
                self.skipped = sorted({*self.skipped, found[1] + (found[2] or self.skip_reason or "")})
            self.skip_reason = ""
        elif line.endswith(": Skipped\n"):
            self.skip_reason = None
        elif self.skip_reason is None:
            self.skip_reason = line.strip() and f": {line.strip()}"
        elif found := _FAILED.match(line):
            self.failed = sorted({*self.failed, found[1] or found[2]})
        elif (found := _UNITTEST_SKIPS.match(line)) and int(found[1]) > len(self.skipped):
            self.skipped.append(f"{int(found[1]) - len(self.skipped)} more, not through require()")

    def unexpected_skips(self) -> list[str]:
        return [case for case in self.skipped
                if not any(re.match(pattern, f"{self.name} {case}") for pattern in EXPECTED_SKIPS)]

    def save(self, directory: Path) -> None:
        (directory / f"{self.name}.json").write_text(json.dumps(dataclasses.asdict(self)))

    @staticmethod
    def load(path: Path) -> "Result":
        return Result(**json.loads(path.read_text()))
