# SPDX-License-Identifier: Apache-2.0
"""`plugin install` and `plugin status -versions`, with a real task that must keep running."""
import hashlib
import http.server
import json
import signal
import threading
import unittest
from pathlib import Path
from typing import Any

from drover import BUILD, Agent, wait_for
from network import from_hosts
from recommended_cluster import RecommendedCluster

MOCK = "lib/drover/test-plugins/drover-driver-mock"
RAW_EXEC = "lib/drover/plugins/drover-driver-raw_exec"
MACHINE_BUILD = "/var/lib/opt"


def script(program: str, prelude: str) -> bytes:
    return f"#!/bin/sh\n{prelude}\nexec {program}\n".encode()


def sha256(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


class Downloads(http.server.BaseHTTPRequestHandler):
    """Serves `files` behind a redirect, and fails the first request."""
    files: dict[str, bytes] = {}
    requests = 0

    def do_GET(self) -> None:
        Downloads.requests += 1
        body = self.files.get(self.path.removeprefix("/mirror/"), b"")
        self.send_response(503 if Downloads.requests == 1 else 200 if body else 302)
        self.send_header("Location", "/mirror" + self.path)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


class OnACluster(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(RecommendedCluster(servers=1, clients=2))
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Downloads))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        self.origin = "http://" + from_hosts(f"127.0.0.1:{server.server_port}")
        self.client = self.cluster.clients[0]
        self.client.add_config('client { options = { "driver.allowlist" = "raw_exec,exec,mock_driver" } }')
        self.cluster.start()
        self.plugins = self.client.machine.data / "plugins"

    def command(self, content: bytes) -> str:
        Downloads.files[sha256(content)] = content
        return f"drover plugin install {self.origin}/{sha256(content)} -sha256 {sha256(content)}"

    def versions(self) -> str:
        return str(self.cluster.leader().cli("plugin", "status", "-versions", "-type=driver").stdout)

    def test_a_task_survives_good_and_bad_replacements(self) -> None:
        machine, raw_exec = self.client.machine, f"{MACHINE_BUILD}/{RAW_EXEC}"
        installed = self.plugins / "drover-driver-raw_exec"
        good = script(raw_exec, "")
        self.assertIn("It recovered 1 running task.", machine.ok(self.command(good)))
        requests = Downloads.requests
        self.assertIn("is already installed", machine.ok(self.command(good)))
        self.assertEqual(Downloads.requests, requests)

        forgetful = script(raw_exec, "export DROVER_TASK_STATE_DIR=/run/elsewhere")
        self.assertIn("checksum mismatch", machine.error(f"{self.command(forgetful)} -sha256 {sha256(good)}"))
        self.assertRegex(machine.error(self.command(forgetful)),
                         "cannot recover task .*\nThe previous plugin was restored")
        self.assertEqual(installed.read_bytes(), good)
        self.cluster.assert_intact()

        # This version kills the agent and the command once it is in place, as a power loss would.
        fatal = script(raw_exec, 'case $0 in */staging/*) ;; *) kill -9 $(cat /run/command) $PPID;; esac')
        died = machine.run(f"sh -c 'echo $$ >/run/command; exec {self.command(fatal)}'")
        self.assertEqual(died.returncode, -signal.SIGKILL, died.stderr)
        self.client.process.wait()
        self.assertEqual(installed.read_bytes(), fatal)
        self.client.start()
        self.assertEqual(installed.read_bytes(), good)

        self.assertIn('add a plugin "mock_driver" { ... } block',
                      machine.ok(self.command(script(f"{MACHINE_BUILD}/{MOCK}", ""))))
        wait_for("the servers know the new plugin", lambda: "mock_driver" in self.versions())
        self.assertRegex(self.versions(), r"mock_driver +driver +0.1.0 +1 +client-1\n"
                                          r"raw_exec +driver +\S+ +2 +client-1, client-2\n")
        self.cluster.assert_intact()
        events = [event["Type"] for alloc in self.cluster.leader().get("/v1/allocations")
                  for state in alloc["TaskStates"].values() for event in state["Events"]]
        self.assertNotIn("Failed Restoring Task", events)

        server = self.cluster.leader()
        self.assertIn("Permission denied", server.cli("plugin", "status", "-versions", "-token=", ok=False).stderr)
        self.assertIn("is not a client", server.machine.error(self.command(good)))


class WithoutClusterSetup(unittest.TestCase):
    def arguments(self, agent: Any) -> list[str]:
        source = Path(agent.dir) / "mock-1.0"
        source.write_bytes(script(f"{BUILD}/{MOCK}", ""))
        return ["plugin", "install", "-sha256", sha256(source.read_bytes()), str(source)]

    def test_a_dev_agent_is_found_without_flags(self) -> None:
        with Agent(dev=True) as agent:
            agent.cli(*self.arguments(agent))
            self.assertEqual(json.loads(agent.cli("plugin", "status", "-json", "mock").stdout)[0]["State"], "healthy")

    def test_an_agent_launches_what_was_installed_before_its_first_start(self) -> None:
        agent: Any = Agent('plugin "mock_driver" { config { helthy = false } }')
        arguments = [*self.arguments(agent), "-config", agent.config]
        self.assertRegex(agent.cli(*arguments, ok=False).stderr, r"agent.hcl:\d+.*helthy")
        config = Path(agent.config)
        config.write_text(config.read_text().replace('plugin "mock_driver" { config { helthy = false } }', ""))
        self.assertIn("The agent is not running", agent.cli(*arguments).stdout)
        with agent:
            wait_for("the plugin", lambda: "healthy" in agent.cli("plugin", "status", "mock", ok=False).stdout)


if __name__ == "__main__":
    unittest.main()
