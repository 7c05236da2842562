# SPDX-License-Identifier: Apache-2.0
"""Runs a feature under test as a job, changes its input, and verifies the invariants that all features share."""
import contextlib
import enum
import json
import string
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Callable

from matrix_cluster import Cluster, Node
from network import BRIDGE_ADDRESS

JOB = """
job "@id" {
  constraint {
    attribute = "${node.unique.name}"
    value     = "@node"
  }
  group "g" {
    restart {
      attempts = 0
      mode     = "fail"
    }
    %(group)s
    task "main" {
      driver       = "%(driver)s"
      kill_timeout = "10m"
      config {
        command = "/usr/bin/env"
        args    = %(args)s
      }
      logs { max_files = 1 }
      %(task)s
    }
  }
}
"""
# Appends an event, and the value that the task sees at that moment, to the allocation's journal.
RECORD = "echo %s $VALUE $(cat local/value) >> $NOMAD_ALLOC_DIR/journal"
SCRIPT = f"""
trap '{RECORD % "notified"}' HUP WINCH
trap '{RECORD % "stopping"}; while [ -e $NOMAD_ALLOC_DIR/hold ]; do sleep 1; done; exit' INT TERM
sleep infinity &
{RECORD % "started"}
while kill -0 $!; do wait $!; done
"""


class Mismatch(Exception):
    """The expected state has not been reached yet."""


class Violation(Exception):
    """The expected state can no longer be reached."""


def expect(what: str, found: object, expected: object, error: type[Exception] = Mismatch) -> None:
    if found != expected:
        raise error(f"{what}: found {found!r}, expected {expected!r}")


class Effect(enum.Enum):
    """The effect that changing a feature's input is expected to have on the task."""
    NONE = enum.auto()
    NOTIFY = enum.auto()  # the task gets a signal or runs a change script, at least once
    RESTART = enum.auto()
    REPLACE = enum.auto()


Step = Callable[["Workload"], object]


def nothing(_: object) -> None:
    pass


@dataclass(frozen=True)
class Change:
    apply: Step  # writes the workload's current value to where the feature reads it
    needs: str = ""  # the system that `apply` writes to, named as in Disturbance.unwritable


@dataclass(frozen=True)
class Feature:
    name: str
    change: Change
    effect: Effect = Effect.NONE
    group: str = ""  # HCL for the job's group block, with placeholders that Workload.expand fills in
    task: str = ""  # HCL for the main task's block
    driver: str = "raw_exec"
    wrapper: tuple[str, ...] = ()  # a command that runs the task's shell
    prelude: str = ""  # shell commands that the task runs first
    setup: Step = nothing  # runs before the job is submitted
    checks: tuple[Step, ...] = ()  # each raises Mismatch until it observes the workload's latest value
    constant: Step = nothing  # returns something that no change or disturbance may alter


class Placeholders(string.Template):
    delimiter = "@"  # HCL and the shell both use $


class Workload:
    def __init__(self, cluster: Cluster, node: Node, feature: Feature, timing: str) -> None:
        self.cluster, self.node, self.feature, self.timing = cluster, node, feature, timing
        self.id = f"{feature.name}-{timing}"
        self.version = 0
        self.changed_at = time.time()
        self.alloc: dict[str, Any] = {}  # the job's newest allocation
        self.alloc_ids: set[str] = set()
        self.failure = ""
        # As of the last successful verify():
        self._verified_version = 0
        self._pid = 0
        self._counts = {Effect.RESTART: 0, Effect.REPLACE: 0}
        self._constant: object = None

    @property
    def value(self) -> str:
        return f"v{self.version}"

    def expand(self, text: str) -> str:
        return Placeholders(text).substitute(
            id=self.id, value=self.value, node=self.node.agent.name, lock_token=self.cluster.lock_token,
            artifacts=f"http://{BRIDGE_ADDRESS}:{self.cluster.artifacts.server_port}")

    def submit(self) -> None:
        feature = self.feature
        args = json.dumps([*feature.wrapper, "/bin/sh", "-c", feature.prelude + SCRIPT, self.id])
        self.cluster.submit(self.expand(JOB % dict(vars(feature), args=args)))

    def deploy(self) -> None:
        self.feature.setup(self)
        self.submit()

    def change(self) -> None:
        self.version += 1
        self.changed_at = time.time()
        self.feature.change.apply(self)

    def path(self, name: str) -> Path:
        return Path(self.node.agent.alloc_dir(self.alloc["ID"]), name)

    def read(self, name: str) -> str:
        return self.path(f"main/{name}").read_text().strip()

    def journal(self, event: str) -> list[str]:
        """Returns the value that the task recorded in its journal at each occurrence of `event`."""
        lines = (line.partition(" ") for line in self.path("alloc/journal").read_text().splitlines())
        return [value for name, _, value in lines if name == event]

    def hold(self) -> None:
        """Keeps the task from exiting until release(), so that a restart or replacement stays in progress."""
        self.path("alloc/hold").touch()

    def release(self) -> None:
        if self.alloc:
            self.path("alloc/hold").unlink(missing_ok=True)

    def pid(self) -> int:
        """Returns the host's process ID of the task's shell."""
        def matches(pid: object) -> bool:
            with contextlib.suppress(OSError), open(f"/proc/{pid}/cmdline", "rb") as file:
                command = file.read()
                return command.startswith(b"/bin/sh\0") and command.endswith(f"\0{self.id}\0".encode())
            return False
        if matches(self._pid):
            return self._pid
        pids = [int(path.name) for path in Path("/proc").glob("[0-9]*") if matches(path.name)]
        expect("task processes", len(pids), 1)
        return pids[0]

    def events(self) -> list[str]:
        return [f"{name}: {event['Type']}: {event['DisplayMessage']}"
                for name, state in (self.alloc.get("TaskStates") or {}).items() for event in state["Events"] or ()]

    def verify_in_progress(self) -> None:
        """Checks that the client has received the change. The resulting action on the task is still pending, either
        until the template's splay has elapsed or until the test calls release()."""
        if self.feature.effect is Effect.REPLACE:
            expect("task is stopping", bool(self.journal("stopping")), True)
        elif self.feature.effect is not Effect.NONE:
            self._run_checks()

    def verify(self) -> None:
        """Checks that the changes since the last call took effect, and that nothing else happened to the task."""
        effect = self.feature.effect
        changes = self.version - self._verified_version
        counts = self._verify_allocations(changes)
        started = self.journal("started")
        expect("starts in the journal", len(started), counts[Effect.RESTART] + 1)
        if effect in counts:
            expect("value at the last start", started[-1], self.value)
        if effect is Effect.NOTIFY:
            notified = self.journal("notified")
            expect("notifications without a change", notified.count("v0"), 0, Violation)
            expect("value at the last notification", (started + notified)[-1], self.value)
        self._run_checks()
        pid, constant = self.pid(), self.feature.constant(self)
        if self._pid:
            expect(self.feature.constant.__name__, constant, self._constant, Violation)
            expect("same pid", pid == self._pid, not (changes and effect in counts), Violation)
        self._verified_version, self._pid, self._counts, self._constant = self.version, pid, counts, constant

    def _run_checks(self) -> None:
        for check in self.feature.checks:
            check(self)

    def _verify_allocations(self, changes: int) -> dict[Effect, int]:
        """Returns the numbers of restarts and replacements. One restart or replacement may cover several changes."""
        allocs = sorted(self.cluster.api.allocs(self.id), key=lambda alloc: int(alloc["CreateIndex"]))
        expect("job is placed", bool(allocs), True)
        self.alloc_ids.update(alloc["ID"] for alloc in allocs)
        for self.alloc in allocs:
            if self.alloc["ClientStatus"] in ("failed", "lost"):
                raise Violation(f"the allocation is {self.alloc['ClientStatus']}")
        states = (self.alloc["TaskStates"] or {}).values()
        counts = {Effect.RESTART: sum(state["Restarts"] for state in states), Effect.REPLACE: len(self.alloc_ids) - 1}
        for effect, count in counts.items():
            allowed = self._counts[effect] + (changes if effect is self.feature.effect else 0)
            if count > allowed:
                raise Violation(f"{effect.name.lower()} count: found {count}, expected {allowed}")
        expect("allocations", [alloc["ClientStatus"] for alloc in allocs],
               ["complete"] * (len(allocs) - 1) + ["running"])
        expect("task states", {state["State"] for state in states}, {"running"})
        return counts
