# SPDX-License-Identifier: Apache-2.0
"""Variables reach only the tasks and tokens that may read them, and never events, check output or the agent's log."""
import json
import os
import unittest
from typing import Any

from drover import ApiError, job, task, wait_for
from ports import free_ports
from require import require_program
from template_jobs import NO_RETRY, SECOND, RunningJob, recorder, template
from token_agent import TokenAgent

CONFIG = 'acl { enabled = true }\nlog_level = "debug"\n'
SHARED = "{{ with nomadVar `shared/db` }}{{ .v }}{{ end }}"
SECRET = [{"Name": "s", "Provider": "nomad", "Path": "shared/db"}]
DENIED = "permission denied for variable shared/db@default"
# The special characters may be escaped in a leak, but the "Zq" markers between them stay recognizable.
PASSWORD = 'Zq1Z"x/Zq2Z \\Zq3Z'


class Secrets(unittest.TestCase):
    def setUp(self) -> None:
        self.server = TokenAgent(CONFIG, client=False)
        self.addCleanup(self.server.destroy)
        self.client = TokenAgent(CONFIG + 'client { network_interface = "lo" }', server=False,
                                 servers=[f"127.0.0.1:{self.server.rpc}"])
        self.addCleanup(self.client.destroy)
        self.server.start(ready=False)
        wait_for("a leader", lambda: self.server.get("/v1/status/leader"))
        token = wait_for("the ACL bootstrap", lambda: self.server.put("/v1/acl/bootstrap"))
        self.server.token = self.client.token = token["SecretID"]
        self.put(PASSWORD)

    def put(self, value: str, path: str = "shared/db") -> None:
        self.server.put(f"/v1/var/{path}", {"Items": {"v": value}})

    def policy(self, name: str, *capabilities: str, **attached: str) -> None:
        rules = {"namespace": {"default": {"variables": {"path": {"shared/*": {"capabilities": capabilities}}}}}}
        job_acl = {"Namespace": "default", **attached} if attached else None
        self.server.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": json.dumps(rules), "JobACL": job_acl})

    def wait_event(self, job_id: str, task_name: str, text: str) -> None:
        wait_for(f"{text!r} in the events of {job_id}/{task_name}", lambda: any(
            text in json.dumps((alloc["TaskStates"] or {}).get(task_name)) for alloc in self.server.allocs(job_id)))

    def assert_hidden(self, shown: Any) -> None:
        self.assertNotRegex(json.dumps(shown) + self.client.log(), "Zq[123]Z|[.]eyJ")

    def test_writers_see_stored_items_only_if_they_may_read(self) -> None:
        held = {"Lock": {"ID": "11111111-2222-4333-8444-555555555555"}}
        lock, items = {"Lock": {"TTL": "1h"}}, {"Items": {"v": "new"}}
        for name, capabilities in (("writer", ["list"]), ("reader", ["read"])):
            self.put(PASSWORD, f"shared/{name}")
            self.policy(name, "write", "destroy", *capabilities)
            token = self.server.put("/v1/acl/token", {"Type": "client", "Policies": [name]})["SecretID"]
            for method, query, body, status in (
                    ("PUT", "cas=0", items, 409), ("DELETE", "cas=1", None, 409), ("PUT", "lock-acquire", lock, 200),
                    ("PUT", "lock-acquire", lock, 409), ("PUT", "", items, 409), ("PUT", "lock-renew", held, 409),
                    ("PUT", "lock-release", held, 409)):
                path = f"/v1/var/shared/{name}?{query}"
                try:
                    code, text = 200, str(self.server.request(method, path, body, token=token))
                except ApiError as error:
                    code, text = error.code, str(error)
                self.assertEqual((code, "Zq1Z" in text), (status, name == "reader"), f"{name}: {method} {query}")

    def test_policy_changes_apply_to_each_running_task(self) -> None:
        self.client.start()
        self.put("one")
        self.policy("job", "read", JobID="app")
        templates = (template(SHARED, ChangeMode="noop"),
                     template("{{ len (nomadVarList `shared@*`) }}", "count", ChangeMode="noop"))
        app = RunningJob(self.client, recorder("keeps", *templates), recorder("loses", *templates))
        self.assertEqual(app.file("loses", "count").read_text(), "1")
        self.policy("task", "deny", JobID="app", Group="g", Task="loses")
        self.wait_event("app", "loses", DENIED)
        app.wait_text("loses", "0", "count")
        self.put("two")
        app.wait_text("keeps", "two")
        self.assertEqual(app.file("loses").read_text(), "one")
        self.server.delete("/v1/acl/policy/task")
        app.wait_text("loses", "two")
        self.assertEqual(app.starts("loses"), ["one"])

    def test_secret_block_of_a_periodic_job_waits_for_read_access(self) -> None:
        self.client.start()
        self.policy("job", "list", JobID="cron")
        check = task(command="/bin/sh", args=["-c", 'test "$WORD" = "$0"', "word"], Secrets=SECRET,
                     Env={"WORD": "${secret.s.v}"})
        self.put("word")
        self.server.run_job({**job("cron", [check], "batch", **NO_RETRY),
                             "Periodic": {"Enabled": True, "SpecType": "cron", "Spec": "0 0 29 2 *"}})
        self.server.put("/v1/job/cron/periodic/force")
        run = wait_for("the run", lambda: self.server.get("/v1/allocations"))[0]["JobID"]
        self.wait_event(run, "t", DENIED)
        self.policy("job", "read", JobID="cron")
        self.server.wait_status(run, "complete")

    def test_errors_are_redacted(self) -> None:
        require_program("git")
        os.chmod(self.client.dir, 0o755)  # git runs as another user
        self.client.start()
        self.put(PASSWORD, "nomad/jobs")
        [closed] = free_ports(1)
        git = f"git::http://127.0.0.1:{closed}/repo"
        tasks = {
            "query": task(Artifacts=[{"GetterSource": git + "?private_token=${secret.s.v}"}]),
            "option": task(Artifacts=[{"GetterSource": git, "GetterOptions": {"token": "${secret.s.v}"}}]),
            "address": task(Artifacts=[{"GetterSource": "http://127.0.0.1:${secret.s.v}/file"}]),
            "template": task(Templates=[template("{{ with nomadVar `nomad/jobs` }}{{ parseInt .v.Value }}{{ end }}")]),
            "identity": task(Templates=[template("{{ parseInt (env `NOMAD_TOKEN`) }}")], Identity={"Env": True}),
            "driver": task(command="local/${secret.s.v}")}
        for name, one in tasks.items():
            self.server.run_job(job(name, [{**one, "Secrets": [{**SECRET[0], "Path": "nomad/jobs"}]}], **NO_RETRY))
        for name in tasks:
            with self.subTest(name):
                [alloc] = self.server.wait_status(name, "failed")
                self.assertIn("[redacted]", json.dumps(alloc["TaskStates"]))
                self.assert_hidden(alloc)

    def test_check_output_is_redacted_after_a_restart_without_servers(self) -> None:
        self.client.start()
        self.put(PASSWORD, "nomad/jobs")
        check = {"Name": "c", "Type": "script", "Command": "/bin/sh", "Interval": SECOND, "Timeout": 60 * SECOND,
                 "Args": ["-c", "cd $NOMAD_TASK_DIR; cat mark value; touch $(cat mark).ran; exit 2"]}
        app = RunningJob(self.client, recorder(
            "t", template(SHARED.replace("shared/db", "nomad/jobs"), Once=True), template("mark1", "mark"),
            Services=[{"Name": "app", "Checks": [check]}]))

        def assert_output(mark: str) -> None:
            outputs = wait_for("the check's output", lambda: [
                one["Output"] for one in self.client.get(f"/v1/client/allocation/{app.id}/checks").values()
                if mark in one["Output"]])
            self.assertEqual(outputs, [f"{mark}[redacted]"])
        assert_output("mark1")
        self.server.kill9()
        self.client.kill9()
        app.file("t", "mark").write_text("mark2")
        self.client.start(ready=False)
        wait_for("the check has run", app.file("t", "mark2.ran").exists)
        # Restart the server only because it must authorize the next request. The client does not fetch the secret
        # again, since the template has `once` set.
        self.server.start(ready=False)
        assert_output("mark2")


if __name__ == "__main__":
    unittest.main()
