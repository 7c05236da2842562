#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A worker whose firewall accepts no connections still serves logs, files, exec, statistics and forwarded ports."""
import os
import re
import subprocess
import sys
import unittest
from pathlib import Path

from drover import job, task, wait_for
from machine_agent import MachineAgent
from network import run
from recommended_cluster import RecommendedCluster

GREETER = """
import os, signal, socket
signal.signal(signal.SIGUSR1, lambda *_: print("signalled", flush=True))
server = socket.create_server((os.environ["NOMAD_IP_greet"], int(os.environ["NOMAD_PORT_greet"])))
print("listening", flush=True)
while True:
    with server.accept()[0] as peer:
        peer.sendall(b"hello")
"""
READ_PORT = "import socket, sys; print(socket.create_connection(('127.0.0.1', sys.argv[1]), 60).makefile().read())"


class ClosedPort(unittest.TestCase):
    def start_cli(self, agent: MachineAgent, *args: str) -> "subprocess.Popen[str]":
        process = self.enterContext(subprocess.Popen(
            [*agent.machine.enter, agent.program, *args], env={**agent.machine.env, "NOMAD_TOKEN": agent.token},
            stdout=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return process

    def check_copy(self, entry: MachineAgent, alloc: str) -> None:
        data = os.urandom(3_000_000)
        source, copy = Path(entry.dir, "source"), Path(entry.dir, "copy")
        source.write_bytes(data)
        entry.cli("alloc", "cp", str(source), f"{alloc}:alloc/data/file")
        entry.cli("alloc", "cp", f"{alloc}:alloc/data/file", str(copy))
        self.assertTrue(copy.read_bytes() == data)

    def check_port_forward(self, entry: MachineAgent, alloc: str) -> None:
        forwarder = self.start_cli(entry, "alloc", "port-forward", alloc, "0:greet")
        assert forwarder.stdout
        [port] = re.findall(r"127\.0\.0\.1:(\d+)", forwarder.stdout.readline())
        greeting = subprocess.check_output([*entry.host.enter, sys.executable, "-c", READ_PORT, port], text=True)
        self.assertEqual(greeting, "hello\n")

    def test_a_worker_behind_a_firewall(self) -> None:
        cluster = self.enterContext(RecommendedCluster(3, 1))
        [worker] = cluster.clients
        # Like ufw's default rules.
        run(*worker.host.enter, "iptables", "-w", "-A", "INPUT", "-i", "eth0", "-p", "tcp", "--syn", "-j", "DROP")
        cluster.form()
        leader, entry = cluster.leader(), cluster.followers()[0]
        leader.run_job(job("greeter", [task(command=sys.executable, args=("-c", GREETER))],
                           Networks=[{"DynamicPorts": [{"Label": "greet"}]}]))
        alloc = leader.wait_running("greeter", 1)[0]["ID"]
        wait_for("the task listens", Path(worker.alloc_dir(alloc), "alloc/logs/t.stdout.0").read_text)

        self.assertEqual(entry.cli("alloc", "logs", alloc).stdout, "listening\n")
        self.assertEqual(entry.cli("alloc", "exec", "-t=false", alloc, "cat", stdin="echoed").stdout, "echoed")
        self.assertIn("t", entry.get(f"/v1/client/allocation/{alloc}/stats")["Tasks"])
        self.assertIn("Permission denied", entry.cli("alloc", "logs", alloc, token="", ok=False).stderr)
        self.check_copy(entry, alloc)
        self.check_port_forward(entry, alloc)
        follower = self.start_cli(entry, "alloc", "logs", "-f", "-stdout", alloc)
        assert follower.stdout
        self.assertEqual(follower.stdout.readline(), "listening\n")
        entry.cli("alloc", "signal", "-s", "SIGUSR1", alloc)
        self.assertEqual(follower.stdout.readline(), "signalled\n")

        # The leader stops although the worker's call and the followed log are blocked on it.
        leader.stop()
        cluster.leader()
        wait_for("the logs are readable again",
                 lambda: entry.cli("alloc", "logs", alloc, ok=False).stdout == "listening\nsignalled\n")


if __name__ == "__main__":
    unittest.main(verbosity=2)
