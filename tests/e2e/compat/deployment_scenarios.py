# SPDX-License-Identifier: Apache-2.0
"""Rolling updates, reverts, canaries and scaling."""
from typing import Any

from scenario import SLEEP, Scenario, jobspec


class Deployments(Scenario):
    def progress(self) -> Any:
        return self.agent.get("/v1/job/web/deployment")["TaskGroups"]["g"]

    def assert_deployed(self, version: int, count: int, log: str) -> None:
        self.wait_deployment("web", version)
        self.wait_equal(lambda: self.running("web", "JobVersion"), [version] * count)
        for alloc in self.running("web"):
            self.wait_log(alloc, log)

    def test_rolling_update_and_revert(self) -> None:
        for version in (0, 1):
            self.submit(jobspec("web", f"echo v{version}; {SLEEP}", count=2, group="update { max_parallel = 1 }"))
            self.assert_deployed(version, 2, f"v{version}\n")
        first, second = self.running("web", "CreateIndex")
        self.assertLess(first, second, "both allocations were replaced at once")

        self.cli("job", "revert", "-detach", "web", "0")
        self.assert_deployed(2, 2, "v0\n")
        versions = self.agent.get("/v1/job/web/versions")["Versions"]
        self.assertEqual([(job["Version"], job["Stable"]) for job in versions], [(2, True), (1, True), (0, True)])

    def test_canary_waits_for_promotion(self) -> None:
        self.submit(jobspec("web", count=2, group="update { canary = 1 }"))
        self.wait_deployment("web", 0)
        self.submit(jobspec("web", f"echo new; {SLEEP}", count=2, group="update { canary = 1 }"))
        self.wait_equal(lambda: self.running("web", "JobVersion"), [0, 0, 1])
        self.wait_equal(lambda: self.progress()["HealthyAllocs"], 1)
        self.assert_has(self.progress(), DesiredCanaries=1, DesiredTotal=2, PlacedAllocs=1, Promoted=False)
        [canary] = self.progress()["PlacedCanaries"]

        self.cli("job", "promote", "-detach", "web")
        self.assert_deployed(1, 2, "new\n")
        self.assertIn(canary, self.running("web"))
        self.assert_has(self.progress(), HealthyAllocs=2, Promoted=True)

    def test_failed_deployment_reverts_automatically(self) -> None:
        self.submit(jobspec("web", f"echo old; {SLEEP}"))
        self.assert_deployed(0, 1, "old\n")
        self.submit(jobspec("web", group='update {\n auto_revert = true\n health_check = "manual"\n}'))
        self.wait_equal(lambda: self.running("web", "JobVersion"), [1])
        self.cli("deployment", "fail", "-detach", self.agent.get("/v1/job/web/deployment")["ID"])
        self.wait_deployment("web", 1, "failed")
        self.assert_deployed(2, 1, "old\n")

    def test_scaling_within_policy_limits(self) -> None:
        self.submit(jobspec("web", group="scaling {\n min = 1\n max = 3\n}"))
        self.wait_deployment("web", 0)
        original = self.wait_alloc("web")
        self.cli("job", "scale", "-detach", "web", "g", "4", code=1, error="maximum")
        for version, count in ((1, 3), (2, 1)):
            self.cli("job", "scale", "-detach", "web", "g", str(count))
            self.wait_deployment("web", version)
            self.wait_equal(lambda: self.running("web", "Name"), [f"web.g[{i}]" for i in range(count)])
        self.assertEqual(self.running("web"), [original])
        events = self.agent.get("/v1/job/web/scale")["TaskGroups"]["g"]["Events"]
        self.assertEqual([(event["PreviousCount"], event["Count"]) for event in events], [(3, 1), (1, 3)])
