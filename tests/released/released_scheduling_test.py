# SPDX-License-Identifier: Apache-2.0
"""Updates, runs and problems keep the meanings that scripts for release 0.3.0 rely on."""
import os
import pty
import subprocess
import sys
import unittest
from pathlib import Path
from typing import Any

from drover import DEADLINE, job, task, wait_for
from token_agent import TokenAgent

SECOND = 10**9


def needs_meta(key: str) -> list[dict[str, str]]:
    return [{"LTarget": f"${{meta.{key}}}", "Operand": "=", "RTarget": "yes"}]


def web_service(directory: Path) -> Any:
    """Returns a service whose check passes while the directory has a file named "up"."""
    server = task(command=sys.executable, Resources={"CPU": 1, "MemoryMB": 128}, args=(
        "-m", "http.server", "-d", str(directory), "-b", "${NOMAD_IP_http}", "${NOMAD_PORT_http}"))
    check = {"Type": "http", "Path": "/up", "Interval": SECOND, "Timeout": 10 * SECOND}
    return job("web", [server], count=3, Networks=[{"DynamicPorts": [{"Label": "http"}]}],
               Services=[{"Name": "web", "Provider": "nomad", "PortLabel": "http", "Checks": [check]}],
               Update={"MaxParallel": 1, "MinHealthyTime": SECOND // 10})


class ReleasedScheduling(unittest.TestCase):
    agent: TokenAgent
    tokens: dict[str, str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = TokenAgent("acl { enabled = true }", dev=True)
        cls.addClassCleanup(cls.agent.destroy)
        cls.agent.start(ready=False)
        cls.agent.token = wait_for("the first token", lambda: cls.agent.put("/v1/acl/bootstrap"))["SecretID"]
        cls.agent.wait_ready()
        cls.agent.put("/v1/acl/policy/team", {"Name": "team", "Rules": 'namespace "*" { policy = "write" }'})
        cls.tokens = {name: cls.agent.put("/v1/acl/token", {"Name": name, "Type": "client", "Policies": ["team"]})[
            "SecretID"] for name in ("alice", "bob")}

    def problems(self, job_id: str) -> dict[str, str]:
        return {one["Kind"]: one["Severity"] for one in self.agent.get("/v1/problems")["Problems"]
                if one["Subject"] == job_id}

    def set_meta(self, key: str) -> None:
        self.agent.cli("node", "meta", "apply", f"{key}=yes")
        path = f"/v1/node/{self.agent.get('/v1/nodes')[0]['ID']}"
        wait_for("the node's new metadata", lambda: key in self.agent.get(path)["Meta"])

    def submit_waiting(self, job_id: str, namespace: str = "default") -> str:
        """Submits a run as alice that no node takes, and returns its number."""
        spec = job(job_id, [task()], kind="batch", Constraints=needs_meta("never")) | {"Namespace": namespace}
        self.agent.put("/v1/jobs", {"Job": spec}, token=self.tokens["alice"])
        return str(self.agent.get(f"/v1/run/{job_id}?namespace={namespace}")["Number"])

    def is_stopped(self, job_id: str, namespace: str = "default") -> bool:
        return bool(self.agent.get(f"/v1/job/{job_id}?namespace={namespace}")["Stop"])

    def cancel_as_bob(self, *args: str) -> Any:
        return self.agent.cli("job", "cancel", *args, token=self.tokens["bob"], ok=False)

    def test_a_short_outage_does_not_let_a_broken_version_replace_a_service(self) -> None:
        working = Path(self.agent.dir, "site")
        working.mkdir()
        (working / "up").touch()
        self.agent.run_job(web_service(working))
        self.addCleanup(self.agent.delete, "/v1/job/web")
        wait_for("the first version", lambda: self.agent.get("/v1/job/web")["Stable"])
        self.agent.run_job(web_service(working / "missing"))
        wait_for("the first replacement", lambda: len(self.agent.allocs("web")) > 3)
        (working / "up").unlink()
        wait_for("the outage", lambda: "critical" in self.problems("web").values() or len(self.agent.allocs("web")) > 4)
        evaluation = self.agent.put("/v1/job/web/evaluate", {"JobID": "web"})["EvalID"]
        wait_for("the evaluation", lambda: self.agent.get(f"/v1/evaluation/{evaluation}")["Status"] != "pending")
        self.assertEqual(sorted(one["JobVersion"] for one in self.agent.allocs("web")), [0, 0, 0, 1])
        (working / "up").touch()
        wait_for("the recovery", lambda: "critical" not in self.problems("web").values())

    def test_an_ended_sysbatch_job_runs_on_request_where_it_has_no_result(self) -> None:
        spec = job("prepare", [task(args=("0",))], kind="sysbatch")
        spec["TaskGroups"] += [spec["TaskGroups"][0] | {"Name": name, "Constraints": needs_meta(name)}
                               for name in ("eval", "retry")]
        self.agent.run_job(spec)
        self.agent.cli("job", "wait", "prepare")
        for count, command in enumerate(("eval", "retry"), start=2):
            self.set_meta(command)
            self.assertEqual(len(self.agent.allocs("prepare")), count - 1)
            self.agent.cli("job", command, "prepare", ok=command == "retry")  # eval reports the unsuited group
            wait_for("the further result", lambda: self.agent.get("/v1/run/prepare")["Counts"] == {"succeeded": count})
            self.agent.cli("job", "wait", "prepare")
        self.assertEqual(sorted(one["TaskGroup"] for one in self.agent.allocs("prepare")), ["eval", "g", "retry"])

    def test_a_number_that_is_also_a_prefix_cancels_nothing(self) -> None:
        number = self.submit_waiting("numbered")
        named = f"{number}-aa3410d5a2"
        self.submit_waiting(named)
        refused = self.agent.cli("job", "cancel", number, ok=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn(f'number of run "numbered" and a prefix of "{named}"', refused.stderr)
        self.assertFalse(self.is_stopped("numbered") or self.is_stopped(named))
        self.agent.cli("job", "cancel", f"{number}-")
        self.assertTrue(self.is_stopped(named))

    def test_a_service_that_is_down_is_also_blocked(self) -> None:
        self.agent.run_job(job("db", [task()], Update={"MaxParallel": 1, "MinHealthyTime": SECOND // 10}))
        self.addCleanup(self.agent.delete, "/v1/job/db")
        wait_for("the deployment", lambda: self.agent.get("/v1/job/db")["Stable"])
        self.addCleanup(self.agent.cli, "node", "drain", "-self", "-disable", "-yes")
        self.agent.cli("node", "drain", "-self", "-enable", "-force", "-yes")
        wait_for("the outage", lambda: "service-down" in self.problems("db"))
        wait_for("its cause", lambda: self.problems("db").keys() >= {"service-down", "job-blocked"})
        self.assertEqual(self.agent.cli("health", ok=False).returncode, 2)

    def test_a_script_cancels_a_teammates_run_by_prefix_but_not_by_number(self) -> None:
        self.assertEqual(self.cancel_as_bob(self.submit_waiting("train0-a")).returncode, 1)
        self.assertFalse(self.is_stopped("train0-a"))
        done = self.cancel_as_bob("train0")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn('run "train0-a" belongs to "alice"', done.stderr)
        self.assertTrue(self.is_stopped("train0-a"))

    def test_a_terminal_asks_before_it_cancels_a_teammates_run(self) -> None:
        self.submit_waiting("train1-a")
        env = self.agent.env | {"NOMAD_ADDR": self.agent.address, "NOMAD_TOKEN": self.tokens["bob"]}
        outside, inside = pty.openpty()
        self.addCleanup(os.close, outside)
        self.addCleanup(os.close, inside)
        for answer in (b"n\n", b"y\n"):
            os.write(outside, answer)
            subprocess.run([self.agent.program, "job", "cancel", "train1"], stdin=inside, stdout=inside, env=env,
                           timeout=DEADLINE, check=True)
            self.assertEqual(self.is_stopped("train1-a"), answer == b"y\n")

    def test_a_prefix_does_not_select_the_run_of_another_unix_user(self) -> None:
        users = {"alice": "2001:2001", "bob": "2002:2002"}
        self.agent.put("/v1/namespace/mapped", {"Name": "mapped", "Runs": {"Users": users}})
        self.submit_waiting("train2-a", "mapped")
        self.assertIn('belongs to "alice"', self.cancel_as_bob("-namespace", "mapped", "train2").stderr)
        self.assertFalse(self.is_stopped("train2-a", "mapped"))


if __name__ == "__main__":
    unittest.main()
