# SPDX-License-Identifier: Apache-2.0
"""Template changes, skipped launches and service lookups when some allocations are unhealthy or stuck."""
import contextlib
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from drover import job, task, wait_for
from recommended_cluster import RecommendedCluster

SECOND = 10**9
HOUR = 3600 * SECOND


def reader(name: str, script: str) -> Any:
    """Returns a task that runs `script` with the job's variable in $VALUE, and keeps running if that succeeds."""
    template = {"EmbeddedTmpl": 'VALUE={{ with nomadVar "nomad/jobs/%s" }}{{ .value }}{{ end }}' % name,
                "DestPath": "local/env", "Envvars": True, "Splay": 0, "Wait": {"Min": 10**7, "Max": SECOND}}
    return task(driver="exec", command="/bin/sh", args=["-c", f"{script} && exec sleep 3600"], Templates=[template],
                RestartPolicy={"Attempts": 1, "Delay": HOUR, "Interval": 2 * HOUR, "Mode": "delay"})


class Waits(unittest.TestCase):
    server: Any

    @classmethod
    def setUpClass(cls) -> None:
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        cluster = stack.enter_context(RecommendedCluster(servers=1, clients=1))
        cluster.form()
        cls.server = cluster.leader()

    def set_value(self, name: str, value: str) -> None:
        self.server.put(f"/v1/var/nomad/jobs/{name}", {"Items": {"value": value}})

    def wait_tasks(self, name: str, *expected: tuple[str, int]) -> None:
        """Waits until the job's tasks have these states and restart counts."""
        def states() -> list[tuple[str, int]]:
            return sorted((state["State"], state["Restarts"]) for alloc in self.server.allocs(name)
                          for state in (alloc["TaskStates"] or {}).values())
        wait_for(f"the tasks of {name} are {expected}", lambda: states() == list(expected))

    def assert_reported(self, name: str, kind: str, text: str) -> None:
        wait_for(kind, lambda: (kind, name) in [(problem["Kind"], problem["Subject"])
                                                for problem in self.server.get("/v1/problems")["Problems"]])
        self.assertIn(text, self.server.cli("health", ok=False).stdout)
        self.assertIn(text, self.server.cli("job", "status", name).stdout)

    def test_a_crashing_canary_holds_no_change_back(self) -> None:
        update = {"MinHealthyTime": SECOND, "Canary": 1}
        self.set_value("shop", "old")
        self.server.run_job(job("shop", [reader("shop", "true")], count=2, Update=update))
        wait_for("a stable version", lambda: self.server.get("/v1/job/shop")["Stable"])
        self.server.run_job(job("shop", [reader("shop", "false")], count=2, Update=update))
        self.wait_tasks("shop", ("pending", 1), ("running", 0), ("running", 0))
        self.set_value("shop", "new")
        self.wait_tasks("shop", ("pending", 1), ("running", 1), ("running", 1))

    def test_a_harmful_change_is_held_until_the_wait_is_turned_off(self) -> None:
        def submit(**update: int) -> None:
            self.server.run_job(job("api", [reader("api", "test $VALUE = good")], count=2,
                                    Update={"MinHealthyTime": 120 * SECOND, **update}))
        self.set_value("api", "good")
        submit()
        self.wait_tasks("api", ("running", 0), ("running", 0))
        self.set_value("api", "bad")
        self.assert_reported("api", "template-held", "keep the old data")
        self.wait_tasks("api", ("pending", 2), ("running", 0))
        submit(TemplateDeadline=0)
        self.wait_tasks("api", ("pending", 2), ("pending", 2))

    def test_a_malformed_value_stops_no_task(self) -> None:
        parser = reader("json", "true")
        parser["Templates"][0]["EmbeddedTmpl"] = (
            '{{ with nomadVar "nomad/jobs/json" }}{{ parseJSON .value.Value }}{{ end }}')
        self.set_value("json", '"A=1"')
        self.server.run_job(job("json", [parser], count=2))
        self.wait_tasks("json", ("running", 0), ("running", 0))
        for value, error in (('"A=2",', "parseJSON"), ('"no assignment"', "line 1")):
            self.set_value("json", value)
            wait_for(error, lambda: error in self.server.cli("health", ok=False).stdout)
            self.assert_reported("json", "template-failing", "Keeping the existing local/env")
        self.set_value("json", '"A=3"')
        self.wait_tasks("json", ("running", 1), ("running", 1))
        self.assertNotIn("Keeping the existing", self.server.cli("job", "status", "json").stdout)

    def test_skipped_launches_are_reported(self) -> None:
        self.server.run_job(job("backup", [reader("backup", "true")], "batch")
                            | {"Periodic": {"Specs": ["* * * * * * *"], "ProhibitOverlap": True}})
        self.assert_reported("backup", "launch-skipped", "has not finished (prohibit_overlap)")

    def test_a_dead_service_is_reported_and_revived(self) -> None:
        self.set_value("dead", "bad")
        file = """job "dead" {
          group "g" {
            restart { attempts = 0 }
            reschedule {
              attempts  = 0
              unlimited = false
            }
            update { min_healthy_time = "1s" }
            task "t" {
              driver = "exec"
              template {
                destination = "local/value"
                data        = "{{ with nomadVar \\"nomad/jobs/dead\\" }}{{ .value }}{{ end }}"
              }
              config {
                command = "/bin/sh"
                args    = ["-c", "grep -q good /local/value && exec sleep 3600"]
              }
            }
          }
        }"""
        for _ in range(2):
            done = self.server.cli("job", "run", "-", stdin=file, ok=False)
            self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("drover job restart dead", done.stderr)
        self.assertIn("Nothing was started", self.server.cli("job", "scale", "dead", "1", ok=False).stderr)
        self.assertIn("unhealthy", self.server.cli("job", "restart", "dead", ok=False).stderr)
        self.set_value("dead", "good")
        self.server.cli("job", "restart", "dead")
        self.wait_tasks("dead", ("dead", 0), ("dead", 0), ("running", 0))

    def test_a_restart_accepts_an_allocation_that_was_replaced_meanwhile(self) -> None:
        self.server.run_job(job("moves", [task(driver="exec")], count=2, Update={"MinHealthyTime": 5 * SECOND}))
        wait_for("a stable version", lambda: self.server.get("/v1/job/moves")["Stable"])
        with ThreadPoolExecutor() as pool:
            restart = pool.submit(self.server.cli, "job", "restart", "moves")
            self.wait_tasks("moves", ("running", 0), ("running", 1))
            waiting, = [one for one in self.server.allocs("moves") if one["TaskStates"]["t"]["Restarts"] == 0]
            self.server.cli("alloc", "stop", "-detach", waiting["ID"])
            self.assertIn("has been stopped meanwhile", restart.result().stdout)

    def test_lookups_omit_instances_that_are_not_passing(self) -> None:
        def statuses(path: str) -> list[str]:
            return sorted(instance["Status"] for instance in self.server.get(path))
        check = {"Type": "script", "Command": "/bin/sh", "Args": ["-c", "exit $NOMAD_ALLOC_INDEX"],
                 "Interval": SECOND, "Timeout": 30 * SECOND}
        services = [{"Name": "picky", "Checks": [check], "PassingOnly": True}, {"Name": "plain", "Checks": [check]}]
        self.server.run_job(job("db", [task(driver="exec", Services=services)], count=3))
        self.addCleanup(self.server.delete, "/v1/job/db")
        for path in ("/v1/service/plain", "/v1/service/picky?all=true"):
            wait_for(f"all instances in {path}", lambda: statuses(path) == ["critical", "passing", "warning"])
        self.assertEqual(statuses("/v1/service/picky"), ["passing"])
        self.assertEqual(statuses("/v1/service/picky?choose=2%7Ckey"), ["passing"])
        self.assertEqual(len(statuses("/v1/job/db/services")), 6)
        self.assertIn("critical", self.server.cli("service", "info", "-verbose", "picky").stdout)


if __name__ == "__main__":
    unittest.main()
