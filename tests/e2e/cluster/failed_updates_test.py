# SPDX-License-Identifier: Apache-2.0
"""After a failed update, new allocations run the last good version. tests/golden/scheduler has the rules in detail."""
import json
import unittest
from pathlib import Path
from typing import Any

from drover import job, task, wait_for
from recommended_cluster import SharedClusterTest


class FailedUpdates(SharedClusterTest):
    def submit(self, name: str, build: str, kind: str = "service", count: int = 1, canary: int = 0) -> None:
        """Runs a version whose task records `build`. Only the build "good" becomes healthy."""
        script = f"echo {build} > $NOMAD_TASK_DIR/build; exec sleep 3600"
        update = {"MaxParallel": 1, "Canary": canary, "MinHealthyTime": 10**8 if build == "good" else 280 * 10**9}
        tasks = [task(command="/bin/sh", args=["-c", script])]
        self.cluster.leader().run_job(job(name, tasks, kind, count, Update=update))
        if build == "good":
            wait_for("a stable version", lambda: self.cluster.leader().get(f"/v1/job/{name}")["Stable"])

    def live(self, name: str) -> list[Any]:
        return [alloc for alloc in self.cluster.leader().allocs(name) if alloc["DesiredStatus"] == "run"]

    def wait_builds(self, name: str, *expected: str) -> None:
        def builds() -> list[str]:
            paths = [Path(client.alloc_dir(alloc["ID"]), "t/local/build")
                     for alloc in self.live(name) for client in self.cluster.clients]
            return sorted(path.read_text().strip() for path in paths if path.exists())
        wait_for(f"the builds {expected}", lambda: builds() == sorted(expected))

    def reject(self, name: str) -> None:
        leader = self.cluster.leader()
        leader.put(f"/v1/deployment/fail/{leader.get(f'/v1/job/{name}/deployment')['ID']}", {})

    def replace(self, alloc: Any) -> Any:
        leader = self.cluster.leader()
        path = f"/v1/allocation/{alloc['ID']}"
        leader.put(f"{path}/stop", {})
        successor = wait_for("the replacement", lambda: leader.get(path).get("NextAllocation"))
        return leader.get(f"/v1/allocation/{successor}")

    def test_service_is_replaced_and_scaled_with_the_good_version(self) -> None:
        leader = self.cluster.leader()
        self.submit("web", "good", count=2)
        self.submit("web", "bad", count=2)
        self.wait_builds("web", "good", "bad")
        self.reject("web")
        current = json.dumps({"Job": leader.get("/v1/job/web")})
        repeated = leader.cli("job", "run", "-json", "-", stdin=current, ok=False)
        self.assertEqual(repeated.returncode, 1, repeated)
        self.assertIn("version 1 has failed", repeated.stderr)
        wait_for("the problem", lambda: "new allocations run version 0" in leader.cli("health", ok=False).stdout)
        old = next(alloc for alloc in self.live("web") if alloc["JobVersion"] == 0)
        self.assertEqual(self.replace(old)["Job"]["Version"], 0)
        leader.cli("job", "scale", "web", "3")
        self.wait_builds("web", "good", "good", "bad")
        leader.cli("job", "scale", "web", "2")
        self.wait_builds("web", "good", "good")
        self.assertIn("only scales version 2", leader.cli("job", "status", "web").stdout)

    def test_rejected_system_canary_gives_way_to_the_good_version(self) -> None:
        self.submit("logs", "good", "system")
        self.submit("logs", "bad", "system", canary=30)
        self.wait_builds("logs", "good", "bad")
        old = next(alloc for alloc in self.live("logs") if alloc["JobVersion"] == 0)
        self.reject("logs")
        self.assertEqual(self.replace(old)["Job"]["Version"], 0)
        self.wait_builds("logs", "good", "good")


if __name__ == "__main__":
    unittest.main(verbosity=2)
