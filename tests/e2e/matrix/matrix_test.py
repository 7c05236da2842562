# SPDX-License-Identifier: Apache-2.0
"""Runs every feature under every disturbance, and reports each pair as DISTURBANCE/FEATURE. See README.md."""
import argparse
import contextlib
import itertools
import re
import sys
import time
import unittest

from alloc_features import ALLOC_FEATURES
from disturbances import DISTURBANCES, Disturbance
from drover import ApiError, Failure, wait_for
from matrix_cluster import Cluster
from template_features import TEMPLATE_FEATURES
from workload import Feature, Mismatch, Step, Violation, Workload

FEATURES = TEMPLATE_FEATURES + ALLOC_FEATURES
SPLAY_TICKS = 5  # the default splay of a template


class Column(unittest.TestCase):
    """Runs all features under one disturbance. A workload that fails skips the later phases; the others continue."""

    def __init__(self, disturbance: Disturbance, features: list[Feature]) -> None:
        super().__init__()
        self.disturbance, self.features = disturbance, list(filter(disturbance.applies_to, features))

    def id(self) -> str:
        return self.disturbance.name

    __str__ = id

    def setUp(self) -> None:
        self.began = time.monotonic()
        self.cluster = Cluster(self, self.disturbance.machine_faults)
        self.workloads = [Workload(self.cluster, node, feature, timing) for feature in self.features
                          for timing, node in zip(self.timings(feature), itertools.cycle(self.cluster.nodes))]

    def timings(self, feature: Feature) -> list[str]:
        """Returns when to change the feature's value, relative to the disturbance. Each timing gets its own job,
        because a later change would hide the loss of an earlier one."""
        writable = feature.change.needs not in self.disturbance.unwritable
        return sorted({"before", "after", self.disturbance.changes} if writable else {"before", "after"})

    def runTest(self) -> None:
        self.each(Workload.deploy)
        self.converge("deployment", Workload.verify)
        self.disturb()
        self.converge("recovery", Workload.verify)
        self.each(Workload.change)
        self.converge("change after recovery", Workload.verify)
        self.cluster.wait_ticks(SPLAY_TICKS)
        self.converge("steady state", Workload.verify)
        leaks = self.purge()
        failed = self.report()
        self.assertFalse(failed, "these features failed")
        self.assertEqual(leaks, [])
        self.assertEqual(self.cluster.storage.read("faults"), "", "calls that the CSI specification forbids")

    def disturb(self) -> None:
        self.disturbance.prepare(self.cluster)
        self.each(Workload.hold, "before")
        self.each(Workload.change, "before")
        self.converge("change before the disturbance", Workload.verify_in_progress, "before")
        with contextlib.ExitStack() as faults:
            for fault in self.disturbance.faults:
                faults.enter_context(contextlib.contextmanager(fault)(self.cluster))
            self.each(Workload.change, self.disturbance.changes)
            # Give the client time to receive the changes before the tasks are allowed to exit.
            self.cluster.wait_ticks(min(self.disturbance.ticks, 2))
            for workload in self.workloads:
                workload.release()
            self.cluster.wait_ticks(self.disturbance.ticks)

    def passing(self, timing: str | None) -> list[Workload]:
        return [one for one in self.workloads if not one.failure and timing in (None, one.timing)]

    def each(self, step: Step, timing: str | None = None) -> None:
        for workload in self.passing(timing):
            step(workload)

    def converge(self, phase: str, verify: Step, timing: str | None = None) -> None:
        """Waits until each workload has passed or failed."""
        pending = dict.fromkeys(self.passing(timing), "")

        def settled() -> bool:
            for workload in list(pending):
                try:
                    verify(workload)
                except (Mismatch, ApiError, OSError) as error:
                    pending[workload] = str(error)
                    continue
                except Violation as error:
                    workload.failure = f"{phase}: {error}"
                del pending[workload]
            return not pending
        with contextlib.suppress(Failure):
            wait_for(phase, settled, every=0.5)
        for workload, reason in pending.items():
            workload.failure = f"{phase} timed out: {reason}"
        print(f"{self} at {time.monotonic() - self.began:.0f} s: {phase}", flush=True)

    def purge(self) -> list[str]:
        """Purges all jobs, and returns the resources that they leaked. A workload to which a leak can be attributed is
        marked as failed."""
        def clean() -> bool:
            self.cluster.purge_jobs()
            return not self.cluster.api.get("/v1/jobs") and not self.cluster.leaks()
        with contextlib.suppress(Failure):
            wait_for("no leaks", clean, every=1)
        leaks = self.cluster.leaks()
        for workload in self.passing(None):
            names = (f" {workload.id}", *workload.alloc_ids)
            if own := [leak for leak in leaks if any(name in leak for name in names)]:
                workload.failure = f"leaked: {own}"
        return leaks

    def report(self) -> list[str]:
        """Prints each feature's result, and returns the names of the features that failed."""
        failed = []
        for feature in self.features:
            failures = [one for one in self.workloads if one.feature is feature and one.failure]
            print(f"{'FAIL' if failures else 'ok  '} {self}/{feature.name}")
            for workload in failures:
                print(f"       job {workload.id}: {workload.failure}", *workload.events()[-6:], sep="\n         ")
            if failures:
                failed.append(feature.name)
        for client in self.cluster.clients if failed else ():
            client.print_problems(30)
        return failed


def main() -> int:
    by_name = {disturbance.name: disturbance for disturbance in DISTURBANCES}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--disturbances", nargs="+", choices=by_name, default=by_name, metavar="NAME",
                        help="default: all of %(choices)s")
    parser.add_argument("--features", default="", metavar="REGEX", help="default: all")
    args = parser.parse_args()
    features = [feature for feature in FEATURES if re.search(args.features, feature.name)]
    if not features:
        parser.error(f"{args.features!r} matches none of {', '.join(feature.name for feature in FEATURES)}")
    suite = unittest.TestSuite(Column(by_name[name], features) for name in args.disturbances)
    return 0 if unittest.TextTestRunner().run(suite).wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main())
