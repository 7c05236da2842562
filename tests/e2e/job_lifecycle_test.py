# SPDX-License-Identifier: Apache-2.0
"""Job lifecycle commands (stop, start, restart, pause, actions, version tags), and scheduling on a full node
(preemption, the batch queue, gangs)."""
import json
import os
import time
import unittest
from typing import Any

from drover import Agent, job, task, wait_for

WEB = """
job "web" {
  update {
    max_parallel = 0
  }
  group "g" {
    count = 2
    scaling {
      min = 1
      max = 5
      policy {
        cooldown = "1m"
      }
    }
    task "t" {
      driver = "raw_exec"
      env {
        WORD = "hello"
      }
      config {
        command = "/bin/sleep"
        args    = ["3600"]
      }
      action "greet" {
        command = "/bin/sh"
        args    = ["-c", "echo $WORD from $NOMAD_JOB_ID; exit 3"]
      }
      resources {
        cpu    = 1
        memory = 16
      }
    }
  }
}
"""


def large(name: str, kind: str = "batch", priority: int = 50, count: int = 1, **group: Any) -> dict[str, Any]:
    """Returns a job of which only one allocation fits on the node."""
    one = task(Resources={"CPU": 60000, "MemoryMB": 16})
    return dict(job(name, [one], kind, count, **group), Priority=priority)


class OnOneAgent(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent(dev=True)
        self.addCleanup(self.agent.destroy)
        self.agent.start()

    def run_web(self, word: str = "hello") -> None:
        self.agent.cli("job", "run", "-detach", self.agent.job_file(WEB.replace("hello", word)))

    def running(self, name: str) -> set[str]:
        return {one["ID"] for one in self.agent.allocs(name) if one["ClientStatus"] == "running"}


class Pauses(unittest.TestCase):
    SLEEPER = r"^/bin/sleep 3611"

    def setUp(self) -> None:
        self.agent = Agent()
        self.addCleanup(self.agent.destroy)
        self.agent.start()

    def submit(self, start: str) -> None:
        """Schedules the task from `start` until twelve hours from now, so that the window stays open in the test."""
        hours = {"Start": start, "End": f"0 {(time.gmtime().tm_hour + 12) % 24}", "Timezone": "UTC"}
        self.agent.run_job(job("shop", [task(args=["3611"], Schedule={"Cron": hours})],
                               Update={"MaxParallel": 1, "MinHealthyTime": 10**8}))

    def reach(self, state: str, paused: str) -> dict[str, Any]:
        def reached() -> Any:
            allocs = self.agent.allocs("shop")
            tasks = list((allocs[0]["TaskStates"] or {}).values()) if allocs else []
            return tasks and (tasks[0]["State"], tasks[0]["Paused"]) == (state, paused) and tasks[0]
        found: dict[str, Any] = wait_for(f"{state}, {paused!r}", reached)
        wait_for("its process", lambda: len(self.agent.find_processes(self.SLEEPER)) == int(state == "running"))
        return found

    def test_an_operator_overrides_a_schedule(self) -> None:
        agent = self.agent
        self.submit("0 9 1 1 * 2099")
        self.assertEqual(self.reach("pending", "scheduled_pause")["Events"][-1]["DisplayMessage"],
                         "Paused by its schedule until 2099-01-01T09:00:00Z")
        wait_for("its deployment", lambda: agent.get("/v1/job/shop/deployment")["Status"] == "successful")
        self.assertTrue(agent.get("/v1/jobs/statuses")[0]["Allocs"][0]["HasPausedTask"])
        alloc = agent.allocs("shop")[0]["ID"]
        self.assertIn('is "pending" (paused)', agent.cli("alloc", "status", alloc).stdout)

        agent.cli("alloc", "pause", "-state", "run", alloc)
        self.reach("running", "force_run")
        agent.cli("alloc", "pause", "-state", "scheduled", alloc)
        self.reach("pending", "scheduled_pause")
        self.submit("* * * * * * *")  # each second
        self.reach("running", "")

        agent.cli("alloc", "pause", alloc)
        self.reach("pending", "force_pause")
        agent.kill9()
        agent.start()
        self.assertEqual(agent.cli("alloc", "pause", "-status", alloc).stdout, 'Pause state: "force_pause"\n')
        agent.cli("alloc", "pause", "-state", "scheduled", alloc)
        self.assertEqual(self.reach("running", "")["Restarts"], 0)
        self.assertEqual([one["ID"] for one in agent.allocs("shop")], [alloc])

        agent.cli("alloc", "pause", alloc)
        agent.cli("job", "stop", "-detach", "shop")
        self.reach("dead", "")
        self.assertIn("has ended", agent.cli("alloc", "pause", alloc, ok=False).stderr)

    def test_the_clock_starts_a_task(self) -> None:
        soon = int(time.time()) + 3
        self.submit(time.strftime("%S %M %H * * * *", time.gmtime(soon)))
        started = self.reach("running", "")["StartedAt"]
        self.assertGreaterEqual(started[:19], time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(soon)))


class Lifecycle(OnOneAgent):
    def test_restart_action_stop_and_start(self) -> None:
        agent = self.agent
        self.run_web()
        first = {one["ID"] for one in agent.wait_running("web", 2)}

        done = agent.cli("job", "action", "-job", "web", "greet", ok=False, stdin="")
        self.assertEqual((done.returncode, done.stdout), (3, "hello from web\n"), done.stderr)
        self.assertIn("greet", agent.cli("job", "action", "-job", "web", "great", ok=False, stdin="").stderr)

        agent.cli("job", "restart", "-yes", "web")
        wait_for("one restart each", lambda: [a["TaskStates"]["t"]["Restarts"] for a in agent.allocs("web")] == [1, 1])
        self.assertEqual({one["ID"] for one in agent.wait_running("web", 2)}, first)
        agent.cli("job", "restart", "-yes", "-reschedule", "-batch-size", "100%", "web")
        wait_for("two others run", lambda: len(self.running("web") - first) == 2 and not self.running("web") & first)

        self.assertIn("is not stopped", agent.cli("job", "start", "web", ok=False).stderr)
        agent.cli("job", "stop", "-detach", "web")
        wait_for("nothing runs", lambda: not self.running("web"))
        agent.cli("job", "start", "-detach", "web")
        agent.wait_running("web", 2)
        self.assertIn('action "greet"', agent.get("/v1/job/web/submission?version=2")["Source"])

    def test_evaluations_are_deleted_while_the_scheduler_is_paused(self) -> None:
        agent = self.agent
        self.run_web()
        placed = agent.wait_running("web", 2)[0]["EvalID"]
        self.assertIn("must be paused first", agent.cli("eval", "delete", placed, ok=False).stderr)
        agent.cli("operator", "scheduler", "set-config", "-pause-eval-broker=true")
        for name in ("a", "b", "c"):
            agent.run_job(job(name, [task()]))
        self.assertIn("has allocations (found 2)", agent.cli("eval", "delete", placed, ok=False).stderr)
        one = agent.get("/v1/job/a/evaluations")[0]["ID"]
        self.assertEqual(agent.cli("eval", "delete", one[:8]).stdout, "Successfully deleted 1 evaluation\n")
        which = f'JobID == "b" or ID == "{placed}"'
        self.assertIn("match the filter: 2.", agent.cli("eval", "delete", "-filter", which, stdin="n\n").stdout)
        self.assertIn("deleted 1 evaluation\n", agent.cli("eval", "delete", "-filter", which, stdin="y\n").stdout)
        self.assertIn("Nothing", agent.cli("eval", "delete", "-yes", "-filter", "Nothing == 1", ok=False).stderr)
        agent.cli("operator", "scheduler", "set-config", "-pause-eval-broker=false")
        agent.wait_running("c", 1)
        self.assertEqual([agent.get(f"/v1/job/{name}/evaluations") for name in "ab"], [[], []])
        agent.cli("job", "eval", "-detach", "a")
        agent.wait_running("a", 1)

    def test_a_version_with_a_tag_is_kept(self) -> None:
        agent = self.agent
        self.run_web("golden")
        agent.cli("job", "tag", "apply", "-name", "good", "-description", "as in May", "web")
        for number in range(7):
            self.run_web(f"try{number}")
        self.assertIn("good", agent.cli("job", "tag", "apply", "-name", "good", "web", ok=False).stderr)
        self.assertIn("as in May", agent.cli("job", "history", "web").stdout)
        self.assertIn('"golden" => "try6"', agent.cli("job", "history", "-p", "-diff-tag", "good", "web").stdout)
        diffs = json.dumps(agent.get("/v1/job/web/versions?diffs=true&diff_version=7")["Diffs"])
        self.assertEqual(diffs.count('"Old": "try6"'), 6)
        unknown = agent.cli("job", "history", "-p", "-diff-version", "99", "web", ok=False)
        self.assertIn("no such version", unknown.stderr)
        agent.cli("job", "revert", "-detach", "web", "good")
        now = agent.get("/v1/job/web")
        self.assertEqual((now["TaskGroups"][0]["Tasks"][0]["Env"], now["VersionTag"]), ({"WORD": "golden"}, None))
        agent.cli("job", "tag", "unset", "-name", "good", "web")
        self.assertNotEqual(agent.cli("job", "revert", "-detach", "web", "good", ok=False).returncode, 0)

    def test_scaling_policies_as_an_autoscaler_reads_them(self) -> None:
        self.run_web()
        listed, = self.agent.get("/v1/scaling/policies?type=horizontal")
        self.assertEqual(listed["Target"], {"Namespace": "default", "Job": "web", "Group": "g"})
        self.run_web("another")
        policy = self.agent.get(f"/v1/scaling/policy/{listed['ID']}")
        self.assertEqual((policy["Min"], policy["Max"], policy["Policy"]), (1, 5, {"cooldown": "1m"}))
        self.assertRegex(self.agent.cli("scaling", "policy", "info", listed["ID"]).stdout, r"Max += 5")

    def test_the_last_runs_outlive_garbage_collection(self) -> None:
        agent = self.agent
        periodic = {"Enabled": True, "SpecType": "cron", "Specs": ["0 0 29 2 *"], "KeepRuns": 2}
        agent.run_job(dict(job("nightly", [task(command="/bin/true", args=())], "batch"), Periodic=periodic))

        def runs() -> list[str]:
            return sorted(one["ID"] for one in agent.get("/v1/jobs?prefix=nightly/") if one["Status"] == "dead")

        for count in (1, 2, 3):
            agent.cli("job", "periodic", "force", "-detach", "nightly")
            wait_for("the run's end", lambda: len(runs()) == count)
            time.sleep(1)  # Child job IDs contain the launch time in seconds, so launches must be a second apart.
        last = runs()[1:]
        wait_for("the first is gone", lambda: agent.cli("system", "gc") and runs() == last)
        self.assertEqual(len(agent.allocs(last[0])), 1)

    def test_the_server_validates_driver_config(self) -> None:
        for wrong, place in (('comand  = "/bin/sleep"', "21,9"), ('command = ["/bin/sleep"]', "21,")):
            path = self.agent.job_file(WEB.replace('command = "/bin/sleep"', wrong))
            for verb in ("validate", "plan", "run"):
                done = self.agent.cli("job", verb, path, ok=False)
                self.assertNotEqual(done.returncode, 0, verb)
                self.assertIn(f"job.nomad.hcl:{place}", done.stderr, verb)
                self.assertIn("command", done.stderr, verb)
        self.assertEqual(self.agent.get("/v1/jobs"), [])


class FullNode(OnOneAgent):
    def places(self, *names: str) -> list[Any]:
        def place(name: str) -> Any:
            evals = self.agent.get(f"/v1/job/{name}/evaluations")
            return next((one.get("QueuePlace") for one in evals if one["Status"] == "blocked"), None)
        return [place(name) for name in names]

    def test_preemption_is_shown_before_and_after(self) -> None:
        agent = self.agent
        agent.run_job(large("low", priority=20))
        low, = agent.wait_running("low", 1)
        path = agent.job_file(json.dumps(large("high", "service", 80)), "high.json")
        self.assertIn("60000 MHz", agent.cli("job", "plan", "-json", "-explain", path, ok=False).stdout)
        agent.cli("operator", "scheduler", "set-config", "-preempt-service-scheduler=true")
        self.assertIn(low["ID"], agent.cli("job", "plan", "-json", path, ok=False).stdout.split("Preemptions:")[1])

        agent.cli("job", "run", "-json", "-detach", path)
        high, = agent.wait_running("high", 1)
        self.assertIn(low["ID"][:8], agent.cli("alloc", "status", high["ID"]).stdout)
        self.assertIn(f"Preempted by alloc ID {high['ID']}", agent.cli("alloc", "status", low["ID"]).stdout)
        ended, = agent.wait_status("low", "complete")
        self.assertEqual(ended["DesiredStatus"], "evict")
        agent.cli("job", "stop", "-detach", "high")
        agent.wait_running("low", 1)

    def test_batch_jobs_keep_their_queue_order(self) -> None:
        agent = self.agent
        agent.run_job(large("holder"))
        agent.wait_running("holder", 1)
        for name, priority in (("z-first", 50), ("y-second", 50), ("urgent", 55), ("x-third", 50)):
            agent.run_job(large(name, priority=priority))
        order = ["urgent", "z-first", "y-second", "x-third"]
        wait_for("all have their places", lambda: self.places(*order) == [1, 2, 3, 4])
        self.assertIn("Position 3 of 4 in the batch queue", agent.cli("job", "status", "y-second").stdout)
        for before, name in zip(["holder"] + order, order):
            agent.cli("job", "stop", "-detach", before)
            agent.wait_running(name, 1)

    def test_reservations_are_explained_and_can_be_turned_off(self) -> None:
        agent, hour = self.agent, 3600 * 10**9
        node = agent.get("/v1/node/" + agent.get("/v1/nodes")[0]["ID"])

        def part(name: str, percent: int, hours: int) -> Any:
            cpu = node["NodeResources"]["Cpu"]["CpuShares"] * percent // 100
            return job(name, [task(Resources={"CPU": cpu, "MemoryMB": 16})], "batch", MaxRunDuration=hours * hour)

        agent.run_job(part("holder", 40, 2))
        agent.wait_running("holder", 1)
        agent.run_job(part("wide", 90, 3))
        wait_for("a reservation", lambda: [one["ReservedNodes"] for one in agent.get("/v1/queue")["Jobs"]] == [1])
        self.assertRegex(agent.cli("queue").stdout, r"1 +wide +default +50 +1 .* 1 node +(1h59m|2h).* capacity")
        self.assertRegex(agent.cli("job", "status", "wide").stdout, r"Expected start: .*\n.*reserved for it on 1 node")
        path = agent.job_file(json.dumps(part("long", 20, 3)), "long.json")
        planned = agent.cli("job", "plan", "-json", "-explain", path, ok=False).stdout
        self.assertIn("reserved for a job ahead in the queue", planned)
        self.assertRegex(planned, r"position 2 in the batch queue.*\nExpected start: .*\((4h59m|5h)")
        agent.run_job(part("long", 20, 3))
        agent.run_job(part("short", 20, 1))
        agent.wait_running("short", 1)
        wait_for("the long job waits", lambda: self.places("long") == [2])

        refused = agent.cli("operator", "scheduler", "set-config", "-batch-queue-order=lifo", ok=False)
        self.assertIn("expected fair-share or fifo", refused.stderr)
        agent.cli("operator", "scheduler", "set-config", "-batch-queue-order=fifo")
        agent.wait_running("long", 1)

    def test_a_gang_that_can_never_fit_reserves_no_capacity(self) -> None:
        self.agent.run_job(large("ring", count=2, Gang="all"))
        wait_for("it waits", lambda: "cannot fit" in self.agent.cli("job", "status", "ring").stdout)
        self.assertIn("room for 1 of its 2 allocations", self.agent.cli("job", "status", "ring").stdout)
        self.agent.run_job(large("single"))
        self.agent.wait_running("single", 1)
        self.assertEqual(self.agent.allocs("ring"), [])


class Simulation(unittest.TestCase):
    def test_reports_placements_and_shortages(self) -> None:
        agent_cli = Agent()  # only runs CLI commands; the agent is never started
        self.addCleanup(agent_cli.destroy)
        jobs = os.path.join(agent_cli.dir, "jobs")
        os.mkdir(jobs)
        self.assertIn("has no job files", agent_cli.cli("sim", "-jobs", jobs, ok=False).stderr)
        agent_cli.job_file(WEB.replace("memory = 16", "memory = 600"), "jobs/web.hcl")
        enough = agent_cli.cli("sim", "--nodes", "2", "--memory", "1000", "--for", "5m", "--jobs", jobs).stdout
        self.assertRegex(enough, r"web +service +2 +0 +2 +3s")
        self.assertRegex(enough, r"Memory \(MB\) +2000 +1200 \(60%\)")
        short = agent_cli.cli("sim", "-nodes", "1", "-memory", "1000", "-for", "5m", "-jobs", jobs, ok=False)
        self.assertEqual(short.returncode, 2)
        self.assertRegex(short.stdout, r"web +service +1 +1 +1 +never")
        self.assertIn("600 MB requested, 400 MB free", short.stdout)
        self.assertIn("-nodes is 0", agent_cli.cli("sim", "-nodes", "0", "-jobs", jobs, ok=False).stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
