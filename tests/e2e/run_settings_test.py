# SPDX-License-Identifier: Apache-2.0
"""Checks that each route which creates a job version applies the namespace's `runs` block. The rules themselves are
tested in server-lite/admission."""
import contextlib
import os
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import ApiError, job, task, wait_for
from token_agent import TokenAgent

HOUR = 3600 * 10**9
NAMESPACE = """
name      = "default"
isolation = "baseline"
runs {
  volume "home" { path = "%s" }
  default_time_limit = "1h"
  max_time_limit     = "4h"
  users              = { alice = "2001:2001", bob = "2002:2002" }
}
"""
USERS = {"alice": "2001:2001", "bob": "2002:2002"}


def batch(job_id: str, user: str = "", count: int = 0, **group: Any) -> Any:
    script = ["-c", "trap exit INT; sleep 600 & wait"]
    spec = task(driver="exec", command="sh", args=script, User=user, Resources={"CPU": 1, "MemoryMB": 64})
    return job(job_id, [spec], "batch", count, **group)


class RunSettings(unittest.TestCase):
    agent: Any
    home: Path
    tokens: dict[str, str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.home = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        os.chown(cls.home, 2001, 2001)
        agent = cls.agent = TokenAgent(
            f'acl {{ enabled = true }}\nclient {{\nhost_volume "home" {{ path = "{cls.home}" }}\n}}')
        cls.addClassCleanup(agent.destroy)
        agent.start(ready=False)
        agent.token = wait_for("the ACL bootstrap", lambda: agent.put("/v1/acl/bootstrap"))["SecretID"]
        agent.wait_ready()
        wait_for("the feature level", lambda: "raised the feature level" in agent.log())
        agent.put("/v1/acl/policy/team", {"Name": "team", "Rules": 'namespace "default" { policy = "write" }'})
        cls.tokens = {name: agent.put("/v1/acl/token", {"Name": name, "Type": "client", "Policies": ["team"]})[
            "SecretID"] for name in ("alice", "bob", "carol")}

    def setUp(self) -> None:
        self.apply(NAMESPACE % self.home)

    def apply(self, text: str) -> None:
        self.agent.cli("namespace", "apply", "-", stdin=text)

    def put(self, who: str, path: str, body: Any = None) -> Any:
        return self.agent.put(path, body or {}, token=self.tokens[who])

    def refusal(self, who: str, path: str, body: Any = None) -> str:
        with self.assertRaises(ApiError) as raised:
            self.put(who, path, body)
        return str(raised.exception)

    def assert_settings(self, job_id: str, who: str) -> None:
        [group] = self.agent.get(f"/v1/job/{job_id}")["TaskGroups"]
        self.assertEqual((group["Tasks"][0]["User"], group["MaxRunDuration"]), (USERS[who], HOUR))

    def children(self, job_id: str) -> list[str]:
        return [one["ID"] for one in self.agent.get(f"/v1/jobs?prefix={job_id}/")]

    def test_the_block_is_kept_shown_and_removed(self) -> None:
        self.apply('name = "default"\ndescription = "changed"')
        shown = self.agent.cli("namespace", "status", "default", token=self.tokens["carol"]).stdout
        self.assertRegex(shown, rf"(?s)home at {self.home}\n.*Max Time Limit += 4h0m0s.*bob +2002:2002")
        refused = self.agent.cli("namespace", "apply", "-", stdin=NAMESPACE % "home", ok=False)
        self.assertIn("expected an absolute path", refused.stderr)
        self.apply('name = "default"\nruns {}')
        self.assertNotIn("Runs", self.agent.get("/v1/namespace/default"))

    def test_register_and_plan(self) -> None:
        for path in ("/v1/jobs", "/v1/job/one/plan"):
            self.assertIn("403: Permission denied: namespace", self.refusal("carol", path, {"Job": batch("one")}))
            self.assertIn("run as", self.refusal("bob", path, {"Job": batch("one", USERS["alice"])}))
            self.assertIn("at most 4h", self.refusal("bob", path, {"Job": batch("one", MaxRunDuration=5 * HOUR)}))
        self.put("alice", "/v1/jobs", {"Job": batch("one")})
        self.assert_settings("one", "alice")
        plan = self.put("alice", "/v1/job/one/plan", {"Job": batch("one"), "Diff": True})
        self.assertEqual(plan["Diff"]["Type"], "None")

    def test_revert_and_scale(self) -> None:
        self.apply('name = "default"\nruns {}')
        self.put("alice", "/v1/jobs", {"Job": batch("old")})
        self.apply(NAMESPACE % self.home)
        scale, revert = {"Count": 1, "Target": {"Group": "g"}}, {"JobID": "old", "JobVersion": 0}
        self.assertIn("submit the job again", self.refusal("alice", "/v1/job/old/scale", scale))
        self.put("alice", "/v1/jobs", {"Job": batch("old")})
        self.put("alice", "/v1/job/old/revert", revert)
        self.assert_settings("old", "alice")
        for path, body in (("revert", revert), ("scale", scale), ("scale", scale | {"Count": 0})):
            self.assertIn('belongs to "alice"', self.refusal("bob", f"/v1/job/old/{path}", body))
        self.put("alice", "/v1/job/old/scale", scale)

    def test_dispatch(self) -> None:
        self.put("alice", "/v1/jobs", {"Job": batch("parent") | {"ParameterizedJob": {}}})
        self.assert_settings(self.put("bob", "/v1/job/parent/dispatch")["DispatchedJobID"], "bob")
        self.assertIn("no Unix user", self.refusal("carol", "/v1/job/parent/dispatch"))

    def test_periodic_launches(self) -> None:
        self.apply('name = "default"\nruns {\nusers = { alice = "2001:2001" }\n}')
        for job_id, cron in (("forced", "@yearly"), ("timed", "* * * * * * *")):
            self.put("alice", "/v1/jobs", {"Job": batch(job_id) | {"Periodic": {"Spec": cron, "Enabled": True}}})
        self.apply(NAMESPACE % self.home)
        earlier = len(self.children("timed"))
        self.put("bob", "/v1/job/forced/periodic/force")
        self.assert_settings(self.children("forced")[0], "alice")
        wait_for("two more launches", lambda: len(self.children("timed")) > earlier + 1)
        self.assert_settings(max(self.children("timed")), "alice")
        applied = self.agent.cli("namespace", "apply", "-", stdin=NAMESPACE.replace("alice", "dave") % self.home)
        self.assertRegex(applied.stderr, 'job "timed": .* no Unix user for the token named "alice"')
        self.assertIn("no Unix user", self.refusal("bob", "/v1/job/forced/periodic/force"))
        wait_for("a refused launch", lambda: "no Unix user" in self.agent.cli("job", "status", "timed").stdout)
        self.agent.delete("/v1/job/timed")

    def test_exec_needs_the_same_user(self) -> None:
        self.put("alice", "/v1/jobs", {"Job": batch("shell", count=1)})
        self.addCleanup(self.agent.delete, "/v1/job/shell")
        command = ("alloc", "exec", "-i=false", self.agent.wait_running("shell", 1)[0]["ID"], "id", "-u")
        self.assertEqual(self.agent.cli(*command, token=self.tokens["alice"]).stdout, "2001\n")
        self.assertIn("403", self.agent.cli(*command, token=self.tokens["bob"], ok=False).stderr)

    def test_submit_in_a_shared_volume(self) -> None:
        (self.home / "project").mkdir()
        script = self.home / "where.sh"
        script.write_text("#!/bin/sh\npwd; id -u\n")
        script.chmod(0o755)
        with contextlib.chdir(self.home / "project"):
            done = self.agent.cli("submit", "../where.sh", token=self.tokens["alice"])
        self.assertEqual(done.stdout, f"{self.home}/project\n2001\n")
        self.assertNotIn("shared volume", done.stderr)
        script.rename(self.home / "project/echo")
        with contextlib.chdir(self.home / "project"):
            done = self.agent.cli("submit", "echo", "from PATH", token=self.tokens["alice"])
        self.assertEqual(done.stdout, "from PATH\n")


if __name__ == "__main__":
    unittest.main()
