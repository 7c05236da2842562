# SPDX-License-Identifier: Apache-2.0
"""ACLs on a real agent: anonymous requests are denied, and tokens grant what their policies allow."""
import json
import os
import unittest
from typing import Any
from urllib.parse import quote
from urllib.request import Request, urlopen

from drover import Agent, job, task, wait_for

READER = """
namespace "default" {
  policy       = "read"
  capabilities = ["read-logs"]
  variables { path "app/*" { capabilities = ["read"] } }
}
"""
DENIED = "403 (Permission denied)"


class Access(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent("acl { enabled = true }")
        self.addCleanup(self.agent.destroy)
        self.agent.start(ready=False)
        wait_for("leader", lambda: self.agent.get("/v1/status/leader"))
        made = wait_for("bootstrap", lambda: self.cli("", "acl", "bootstrap", "-json").stdout)
        self.management: str = json.loads(made)["SecretID"]

    def cli(self, token: str, *args: str, ok: bool = False, stdin: str | None = None) -> Any:
        return self.agent.cli(*args, ok=ok, stdin=stdin, env={"NOMAD_TOKEN": token})

    def refused(self, token: str, *args: str) -> None:
        done = self.cli(token, *args)
        self.assertIn(DENIED, done.stderr + done.stdout, args)
        self.assertNotEqual(done.returncode, 0, args)

    def make_token(self, name: str, rules: str) -> dict[str, Any]:
        self.cli(self.management, "acl", "policy", "apply", name, "-", ok=True, stdin=rules)
        made: dict[str, Any] = json.loads(self.cli(self.management, "acl", "token", "create", "-name", name,
                                                   "-policy", name, "-json", ok=True).stdout)
        return made

    def test_a_token_grants_what_its_policies_allow(self) -> None:
        again = self.cli("", "acl", "bootstrap")
        self.assertIn("ACL bootstrap already done (reset index: ", again.stderr)
        for token in ("", "00000000-0000-4000-8000-000000000000"):
            for argv in (["job", "status"], ["node", "status"], ["agent-info"], ["server", "members"],
                         ["operator", "raft", "list-peers"], ["var", "get", "app/key"]):
                self.refused(token, *argv)

        def node_ready() -> bool:
            nodes = json.loads(self.cli(self.management, "node", "status", "-json").stdout or "[]")
            return bool(nodes) and all((nodes[0]["Drivers"].get(name) or {}).get("Healthy") for name in ("raw_exec",))
        wait_for("the node, which needs no token", node_ready)

        path = os.path.join(self.agent.dir, "web.json")
        with open(path, "w", encoding="utf-8") as file:
            json.dump({"Job": job("web", [task(command="/bin/sh", args=("-c", "echo hello; exec sleep 1000"))])}, file)
        reader = self.make_token("reader", READER)["SecretID"]
        self.refused(reader, "job", "run", "-json", path)
        self.cli(self.management, "job", "run", "-json", "-detach", path, ok=True)
        self.assertIn("web", self.cli(reader, "job", "status", ok=True).stdout)
        found = wait_for("a running allocation", lambda: [one["ID"] for one in json.loads(
            self.cli(reader, "job", "allocs", "-json", "web", ok=True).stdout) if one["ClientStatus"] == "running"])[0]
        wait_for("its log", lambda: "hello" in self.cli(reader, "alloc", "logs", found).stdout)
        for argv in (["alloc", "fs", found], ["alloc", "exec", found, "/bin/true"], ["alloc", "stop", found],
                     ["job", "stop", "-yes", "web"], ["node", "status"], ["acl", "token", "list"], ["system", "gc"]):
            self.refused(reader, *argv)

        # raw_exec has no isolation, so exec also requires alloc-node-exec.
        inside = 'namespace "default" { capabilities = ["read-job", "alloc-exec"%s] }'
        self.refused(self.make_token("inside", inside % "")["SecretID"], "alloc", "exec", found, "/bin/true")
        self.cli(self.make_token("on-node", inside % ', "alloc-node-exec"')["SecretID"], "alloc", "exec", found,
                 "/bin/true", ok=True)

        # Lists omit variables that the token cannot access.
        for name in ("app/key", "other/key"):
            self.cli(self.management, "var", "put", name, "a=b", ok=True)
        listed = json.loads(self.cli(reader, "var", "list", "-out", "json", ok=True).stdout)
        self.assertEqual([variable["Path"] for variable in listed], ["app/key"])
        self.refused(reader, "var", "get", "other/key")
        self.refused(reader, "var", "put", "app/new", "a=b")
        self.assertIn("reader", self.cli(reader, "acl", "policy", "self", ok=True).stdout)

        # A policy change applies to the next request, and survives a server restart.
        self.cli(self.management, "acl", "policy", "apply", "reader", "-", ok=True, stdin='node { policy = "read" }')
        self.refused(reader, "job", "status")
        self.cli(reader, "node", "status", ok=True)
        self.agent.kill9()
        self.agent.start(ready=False)
        wait_for("the token again", lambda: self.cli(reader, "node", "status").returncode == 0)
        self.refused(reader, "job", "status")
        accessor = json.loads(self.cli(reader, "acl", "token", "self", "-json", ok=True).stdout)["AccessorID"]
        self.cli(self.management, "acl", "token", "delete", accessor, ok=True)
        self.refused(reader, "node", "status")

    def test_host_volumes_require_acl_access(self) -> None:
        rules = 'namespace "default" { policy = "write" }\nhost_volume "certs-*" { policy = "read" }'
        token = self.make_token("deployer", rules)["SecretID"]

        def run(source: str, read_only: bool) -> list[str]:
            volumes = {"v": {"Name": "v", "Type": "host", "Source": source, "ReadOnly": read_only}}
            path = self.agent.job_file(json.dumps(job("web", [task()], Volumes=volumes)))
            return ["job", "run", "-json", "-detach", path]
        for source, read_only in (("secrets", True), ("certs-web", False)):
            self.assertIn(f'403 (Permission denied: mounting host volume "{source}"',
                          self.cli(token, *run(source, read_only), ok=False).stderr)
        self.cli(token, *run("certs-web", True), ok=True)

    def test_preemption_and_the_queue_hide_other_namespaces(self) -> None:
        def get(token: str, path: str) -> Any:
            return json.loads(self.cli(token, "operator", "api", path, ok=True).stdout)

        def run(namespace: str, name: str, kind: str, priority: int) -> None:
            whole_node = task(Resources={"CPU": 60000, "MemoryMB": 16})
            text = json.dumps(dict(job(name, [whole_node], kind), Priority=priority, Namespace=namespace))
            self.cli(self.management, "job", "run", "-json", "-detach", self.agent.job_file(text), ok=True)

        def running(namespace: str) -> Any:
            return wait_for(f"an allocation in {namespace}", lambda: next(
                (one for one in get(self.management, f"/v1/allocations?namespace={namespace}")
                 if one["ClientStatus"] == "running"), None))

        def place(token: str, namespace: str, name: str) -> list[Any]:
            return [(one.get("QueuePlace"), one.get("QueueLength"))
                    for one in get(token, f"/v1/job/{name}/evaluations?namespace={namespace}")
                    if one["Status"] == "blocked"]

        self.cli(self.management, "operator", "scheduler", "set-config", "-preempt-service-scheduler=true", ok=True)
        tokens = {}
        for namespace in ("low", "high"):
            self.cli(self.management, "namespace", "apply", namespace, ok=True)
            rules = f'namespace "{namespace}" {{ policy = "read" }}\nnode {{ policy = "read" }}'
            tokens[namespace] = self.make_token(namespace, rules)["SecretID"]
        run("low", "web", "service", 20)
        low = running("low")
        run("high", "web", "service", 80)
        high = running("high")
        for own, other in ((low, high), (high, low)):
            for path in (f"allocation/{own['ID']}", "allocations", "job/web/allocations",
                         f"evaluation/{own['EvalID']}/allocations", f"node/{own['NodeID']}/allocations"):
                path = f"/v1/{path}?namespace={own['Namespace']}"
                self.assertIn(other["ID"], json.dumps(get(self.management, path)), path)
                shown = json.dumps(get(tokens[own["Namespace"]], path))
                self.assertIn(own["ID"], shown, path)
                self.assertNotIn(other["ID"][:8], shown, path)
        asked = "/v1/allocations?namespace=low&filter=" + quote(f'PreemptedByAllocation == "{high["ID"]}"')
        self.assertEqual([len(get(token, asked)) for token in (self.management, tokens["low"])], [1, 0])
        request = Request(f"{self.agent.address}/v1/event/stream?topic=Allocation&namespace=low&index=1",
                          headers={"X-Nomad-Token": tokens["low"]})
        with urlopen(request, timeout=30) as events:
            evicted = next(line for line in events if b'"evict"' in line)
        self.assertNotIn(high["ID"].encode(), evicted)

        run("high", "first", "batch", 51)
        run("low", "second", "batch", 50)
        wait_for("both in the queue", lambda: place(self.management, "low", "second") == [(2, 2)])
        self.assertEqual(place(tokens["low"], "low", "second"), [(1, 1)])
        self.assertIn('"high"', self.cli(self.management, "queue", "-json", ok=True).stdout)
        queue = get(tokens["low"], "/v1/queue?namespace=*")
        self.assertEqual([(one["JobID"], one["Position"]) for one in queue["Jobs"]], [("second", 1)])
        self.assertEqual([one["Namespace"] for one in queue["Namespaces"]], ["low"])

    def test_roles_and_invalid_input(self) -> None:
        wrong = self.cli(self.management, "acl", "policy", "apply", "typo", "-",
                         stdin='namespace "default" {\n  capabilities = ["submit-jobs"]\n}')
        self.assertIn("submit-job", wrong.stderr)
        self.assertIn(":2,", wrong.stderr)
        self.cli(self.management, "acl", "policy", "apply", "look", "-", ok=True,
                 stdin='namespace "*" { policy = "read" }')
        role = json.loads(self.cli(self.management, "acl", "role", "create", "-name", "staff", "-policy", "look",
                                   "-json", ok=True).stdout)
        token = json.loads(self.cli(self.management, "acl", "token", "create", "-role-name", "staff", "-json",
                                    ok=True).stdout)["SecretID"]
        self.cli(token, "job", "status", ok=True)
        self.cli(self.management, "acl", "role", "delete", role["ID"], ok=True)
        self.refused(token, "job", "status")
        unknown = self.cli(self.management, "acl", "token", "create", "-role-name", "nobody")
        self.assertIn("cannot find role nobody", unknown.stderr)


if __name__ == "__main__":
    unittest.main()
