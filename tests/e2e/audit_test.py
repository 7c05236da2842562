# SPDX-License-Identifier: Apache-2.0
"""The audit log records who did what, contains no secrets, and blocks requests while it cannot be written."""
import json
import os
import signal
import socket
import subprocess
import sys
import unittest
from typing import Any, Iterator

from drover import Agent, ApiError, job, task, wait_for

SECRETS = ("hunter2", "open-sesame")
REFUSED = "the audit trail cannot be written"


def parse_events(text: str) -> "list[dict[str, Any]]":
    return [json.loads(line)["payload"] for line in text.splitlines()]


def short(event: "dict[str, Any]") -> "tuple[Any, ...]":
    request = event["request"]
    return (event["auth"]["name"], request["operation"], request["object"],
            event["response"]["status_code"] if "response" in event else event["stage"])


class Audit(unittest.TestCase):
    def start(self, sink: str, more: str = "", client: bool = True) -> Agent:
        agent = Agent("audit {\n  enabled = true\n  sink \"trail\" {\n%s\n  }\n}\n%s" % (sink, more), client=client)
        self.addCleanup(agent.destroy)
        self.path = f"{agent.dir}/trail/audit.log"
        with open(agent.config, encoding="utf-8") as file:
            text = file.read().replace("HERE", agent.dir)
        with open(agent.config, "w", encoding="utf-8") as file:
            file.write(text)
        return agent

    def events(self) -> "list[dict[str, Any]]":
        with open(self.path, encoding="utf-8") as file:
            return parse_events(file.read())

    def test_records_caller_operation_and_object(self) -> None:
        agent = self.start('path = "HERE/trail/audit.log"', "acl { enabled = true }")
        agent.start(ready=False)
        wait_for("a leader", lambda: agent.get("/v1/status/leader"))
        made = wait_for("bootstrap", lambda: agent.cli("acl", "bootstrap", "-json", ok=False).stdout)
        root: str = json.loads(made)["SecretID"]

        def cli(token: str, *args: str, stdin: "str | None" = None) -> Any:
            return agent.cli(*args, ok=False, stdin=stdin, env={"NOMAD_TOKEN": token})
        cli(root, "acl", "policy", "apply", "look", "-", stdin='namespace "default" { policy = "read" }')
        made = cli(root, "acl", "token", "create", "-name", "alice", "-policy", "look", "-json").stdout
        alice: str = json.loads(made)["SecretID"]
        wait_for("the driver", lambda: "raw_exec" in cli(root, "node", "status", "-self", "-verbose").stdout)
        path = agent.job_file(json.dumps({"Job": job("web", [task()])}), "web.json")
        self.assertEqual(cli(root, "job", "run", "-json", "-detach", path).returncode, 0)
        running = wait_for("it runs", lambda: [one["ID"] for one in json.loads(
            cli(root, "job", "allocs", "-json", "web").stdout or "[]") if one["ClientStatus"] == "running"])[0]
        self.assertEqual(cli(root, "alloc", "exec", running, "/bin/echo", SECRETS[0]).stdout, f"{SECRETS[0]}\n")
        self.assertEqual(cli(root, "var", "put", "app/db", f"password={SECRETS[1]}").returncode, 0)
        self.assertEqual(cli(alice, "job", "status", "web").returncode, 0)
        self.assertNotEqual(cli(alice, "job", "stop", "-detach", "web").returncode, 0)
        subprocess.run(["curl", "-sS", f"{agent.address}/v1/jobs?token={root}"], check=True, capture_output=True)

        events = self.events()
        seen = [short(event) for event in events]
        for wanted in (("Bootstrap Token", "PUT", "look", 200), ("Bootstrap Token", "PUT", "web", "OperationReceived"),
                       ("Bootstrap Token", "PUT", "web", 200), ("Bootstrap Token", "GET", running, 101),
                       ("Bootstrap Token", "PUT", "app/db", 200), ("alice", "GET", "web", 200),
                       ("alice", "DELETE", "web", 403), ("Anonymous Token", "GET", "", 403)):
            self.assertIn(wanted, seen)
        stopped = next(event for event in events if short(event) == ("alice", "DELETE", "web", 403))
        self.assertIn("submit-job", stopped["request"]["right"])
        self.assertEqual(stopped["request"]["namespace"], {"id": "default"})
        self.assertIn("127.0.0.1", stopped["request"]["request_meta"]["remote_address"])
        reads = [event["id"] for event in events
                 if event["request"]["operation"] == "GET" and not event["request"]["endpoint"].endswith("/exec")]
        self.assertEqual(len(reads), len(set(reads)))  # each read is logged once
        with open(self.path, encoding="utf-8") as file:
            text = file.read()
        for secret in (*SECRETS, root, alice):
            self.assertNotIn(secret, text)
        self.assertEqual(os.stat(self.path).st_mode & 0o777, 0o600)

        # Rotate the file externally, then simulate a crash in the middle of a line.
        os.rename(self.path, self.path + ".1")
        agent.process.send_signal(signal.SIGHUP)
        wait_for("a new file", lambda: os.path.exists(self.path))
        cli(alice, "job", "status")
        self.assertIn(("alice", "GET", "", 200), [short(event) for event in self.events()])
        agent.kill9()
        with open(self.path, "a", encoding="utf-8") as file:
            file.write('{"created_at":"20')
        agent.start(ready=False)
        wait_for("it answers again", lambda: cli(alice, "job", "status").returncode == 0)
        with open(self.path, encoding="utf-8") as file:
            torn = [line for line in file if not line.endswith("}\n")]
        self.assertEqual(torn, ['{"created_at":"20\n'])

    def test_a_full_disk_blocks_requests(self) -> None:
        agent = self.start('path = "HERE/trail/audit.log"', client=False)
        folder = os.path.dirname(self.path)
        os.mkdir(folder, 0o700)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", folder], check=True)
        agent.start(ready=False)
        wait_for("a leader", lambda: agent.get("/v1/status/leader"))
        agent.run_job(job("first", [task()]))
        with open(f"{folder}/other", "wb", buffering=0) as file:
            with self.assertRaises(OSError):
                while True:
                    file.write(b"x" * 4096)

        def refused(ask: Any) -> bool:
            try:
                ask()
                return False
            except ApiError as error:
                self.assertEqual(error.code, 503)
                self.assertIn(REFUSED, str(error))
                return True
        names = (f"late-{i}" for i in range(1000))
        name = wait_for("the last page is full", lambda: next(
            ([name] for name in names if refused(lambda: agent.run_job(job(name, [task()])))), None))[0]
        wait_for("reads too", lambda: refused(lambda: agent.get("/v1/jobs")))
        self.assertTrue(agent.get("/v1/agent/health")["server"]["ok"])
        os.remove(f"{folder}/other")
        known = [one["ID"] for one in agent.get("/v1/jobs")]
        self.assertIn("first", known)
        self.assertNotIn(name, known)
        self.events()  # parses the audit log, which fails if a line is incomplete
        self.assertIn("No space left on device", agent.log())
        self.assertIn("writing to the audit trail has resumed", agent.log())

    def lines(self, listener: socket.socket) -> Iterator[str]:
        connection, _ = listener.accept()
        with connection, connection.makefile() as file:
            yield from file

    def test_socket_sink_reconnects(self) -> None:
        for guarantee in ("enforced", "best-effort"):
            agent = self.start(f'type = "socket"\npath = "HERE/reader"\ndelivery_guarantee = "{guarantee}"',
                               client=False)
            agent.start(ready=False)
            wait_for("a leader", lambda: agent.get("/v1/status/leader"))
            if guarantee == "enforced":
                with self.assertRaisesRegex(ApiError, REFUSED):
                    agent.run_job(job("early", [task()]))
            else:
                agent.run_job(job("early", [task()]))
            self.assertIn("the audit trail cannot be written", agent.log())
            for name in ("one", "two"):  # the agent reconnects to a second listener
                with socket.socket(socket.AF_UNIX) as listener:
                    listener.bind(f"{agent.dir}/reader")
                    listener.listen()
                    listener.settimeout(30)
                    agent.run_job(job(name, [task()]))
                    lines = self.lines(listener)
                    self.assertEqual([short(*parse_events(next(lines))) for _ in range(2)],
                                     [("", "PUT", name, "OperationReceived"), ("", "PUT", name, 200)])
                    lines.close()  # type: ignore[attr-defined]
                os.remove(f"{agent.dir}/reader")


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main()
