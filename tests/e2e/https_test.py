#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The HTTP API with mutual TLS (docs/operating/tls.md), accessed with curl, openssl and the CLI."""
import os
import select
import shutil
import signal
import ssl
import subprocess
import sys
import unittest
import urllib.request
from typing import Any

from certificates import certificates, configure, tls
from drover import DROVER, Agent, job, task, wait_for
from servers import Server

PORT = "http = true\n  rpc = true\n  verify_https_client = true"
COUNT = "i=0; while :; do echo line $i; i=$((i+1)); sleep 0.05; done"


class SecureServer(Server):
    @property
    def address(self) -> str:
        return f"https://{self.ip}:{self.http}"


class Https(unittest.TestCase):
    folder: str  # holds the certificates
    cli_files: list[str]
    server: SecureServer
    client: Any
    alloc: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = cls.enterClassContext(certificates())
        assert tls(cls.folder, "cert", "create", "-cli").returncode == 0
        cls.cli_files = [f"{cls.folder}/{name}" for name in
                         ("nomad-agent-ca.pem", "global-cli-nomad.pem", "global-cli-nomad-key.pem")]
        context = ssl.create_default_context(cafile=cls.cli_files[0])
        context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
        context.load_cert_chain(*cls.cli_files[1:])
        urllib.request.install_opener(urllib.request.build_opener(urllib.request.HTTPSHandler(context=context)))
        cls.server = SecureServer("a")
        cls.addClassCleanup(cls.server.destroy)
        cls.client = Agent(server=False, servers=[cls.server.rpc_address])
        cls.addClassCleanup(cls.client.destroy)
        for agent, role in ((cls.server, "server"), (cls.client, "client")):
            configure(agent, cls.folder, role, PORT)
            agent.start(ready=False)
        wait_for("the node is ready", lambda: [one["Status"] for one in cls.server.get("/v1/nodes")] == ["ready"])
        cls.server.put("/v1/jobs", {"Job": job("count", [task(args=["-c", COUNT], command="/bin/sh")])})
        running = wait_for("it runs", lambda: [one["ID"] for one in cls.server.get("/v1/job/count/allocations")
                                               if one["ClientStatus"] == "running"])
        cls.alloc = running[0]

    def environment(self) -> "dict[str, str]":
        ca, cert, key = self.cli_files
        return {"NOMAD_ADDR": self.server.address, "NOMAD_CACERT": ca, "NOMAD_CLIENT_CERT": cert,
                "NOMAD_CLIENT_KEY": key}

    def drover(self, *args: str, env: "dict[str, str] | None" = None) -> "subprocess.CompletedProcess[str]":
        env = dict(self.server.env, **(self.environment() if env is None else env))
        return subprocess.run([DROVER, *args], env=env, capture_output=True, text=True, timeout=60,
                              stdin=subprocess.DEVNULL)

    def follow(self, *args: str) -> Any:
        """Starts a streaming command, which the test's cleanup kills."""
        process = subprocess.Popen([DROVER, *args], env=dict(self.server.env, **self.environment()), text=True,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.addCleanup(process.wait)
        self.addCleanup(process.stdout.close)  # type: ignore[union-attr]
        self.addCleanup(process.kill)
        return process

    def curl(self, *args: str) -> "subprocess.CompletedProcess[str]":
        return subprocess.run(["curl", "-sS", "-m", "30", *args], capture_output=True, text=True)

    def serial(self) -> int:
        """Returns the serial number of the server's certificate."""
        ca, cert, key = self.cli_files
        address = self.server.address.removeprefix("https://")
        shown = subprocess.run(f"openssl s_client -connect {address} -CAfile {ca} -cert {cert} -key {key} "
                               f"-verify_return_error </dev/null 2>/dev/null | openssl x509 -noout -serial",
                               shell=True, capture_output=True, text=True).stdout
        return int(shown.strip().removeprefix("serial="), 16)

    def test_the_command_line_by_flags_and_by_environment(self) -> None:
        ca, cert, key = self.cli_files
        flags = [f"-address={self.server.address}", f"-ca-cert={ca}", f"-client-cert={cert}", f"-client-key={key}"]
        for done in (self.drover("node", "status"), self.drover("node", "status", *flags, env={})):
            self.assertIn("ready", done.stdout, done.stderr)
        delegated = self.drover("status", *flags, env={})
        self.assertEqual(delegated.returncode, 0, delegated.stderr)
        named = self.drover("node", "status", "-tls-server-name=server.global.nomad")
        self.assertEqual(named.returncode, 0, named.stderr)
        other = self.drover("node", "status", "-tls-server-name=server.eu.nomad")
        self.assertIn("server.global.nomad", other.stderr)
        os.makedirs(f"{self.folder}/authorities", exist_ok=True)
        shutil.copy(ca, f"{self.folder}/authorities")
        folder = self.drover("node", "status", f"-ca-path={self.folder}/authorities", *flags[:1], *flags[2:], env={})
        self.assertEqual(folder.returncode, 0, folder.stderr)
        blind = self.drover("node", "status", "-tls-skip-verify", *flags[:1], *flags[2:], env={})
        self.assertEqual(blind.returncode, 0, blind.stderr)
        nobody = self.drover("node", "status", *flags[:2], env={})
        self.assertIn("certificate required", nobody.stderr)
        plain = self.drover("node", "status", env={"NOMAD_ADDR": self.server.address.replace("https", "http")})
        self.assertIn("Client sent an HTTP request to an HTTPS server", plain.stderr)

    def test_websockets_and_streams_use_tls(self) -> None:
        done = self.drover("alloc", "exec", self.alloc, "/bin/sh", "-c", "echo hello; exit 7")
        self.assertEqual((done.stdout, done.returncode), ("hello\n", 7), done.stderr)
        logs = self.follow("alloc", "logs", "-f", self.alloc)
        lines = [logs.stdout.readline() for _ in range(50)]
        first = int(lines[0].split()[1])
        self.assertEqual(lines, [f"line {first + i}\n" for i in range(50)])
        for of in ([], ["-node-id", self.server.get("/v1/nodes")[0]["ID"]]):
            monitor = self.follow("monitor", "-log-level=DEBUG", *of)

            def has_output() -> bool:
                """Makes both agents log a request, and returns whether the monitor has printed anything. Every poll
                sends a new request, because the monitor shows only lines logged after it connected."""
                self.drover("alloc", "fs", self.alloc)
                return bool(select.select([monitor.stdout], [], [], 0)[0])
            wait_for("a line of the log", has_output)
            self.assertRegex(monitor.stdout.readline(), r"\[[A-Z]+\]")

    def test_curl_with_and_without_a_certificate(self) -> None:
        ca, cert, key = self.cli_files
        url = f"{self.server.address}/v1/jobs"
        mine = ["--cacert", ca, "--cert", cert, "--key", key]
        twice = self.curl(*mine, url, url, "-w", "%{num_connects}")
        # The second request must reuse the first one's connection.
        self.assertEqual([text[-1] for text in twice.stdout.split("[{")[1:]], ["1", "0"], twice)
        for version in ("--tlsv1.2", "--tlsv1.3"):
            self.assertIn('"ID":"count"', self.curl(*mine, version, "--tls-max", version[-3:], url).stdout)
        self.assertNotEqual(self.curl(*mine, "--tls-max", "1.1", url).returncode, 0)
        refused = self.curl("--cacert", ca, url)
        self.assertNotEqual(refused.returncode, 0)
        self.assertEqual(refused.stdout, "")
        wait_for("the log says why", lambda: "peer did not return a certificate" in self.server.log())

    def test_certificate_reload_keeps_connections(self) -> None:
        logs = self.follow("alloc", "logs", "-f", self.alloc)
        before = int(logs.stdout.readline().split()[1])
        old = self.serial()
        new = f"{self.folder}/new"
        os.makedirs(new)
        for name in ("nomad-agent-ca.pem", "nomad-agent-ca-key.pem"):
            shutil.copy(f"{self.folder}/{name}", new)
        for role in ("server", "client"):
            self.assertEqual(tls(new, "cert", "create", f"-{role}").returncode, 0)
        for agent, role in ((self.server, "server"), (self.client, "client")):
            configure(agent, new, role, PORT)
            agent.process.send_signal(signal.SIGHUP)
            wait_for("it is read", lambda: "configuration reloaded" in agent.log())
        self.assertNotEqual(self.serial(), old)
        for number in range(before + 1, before + 100):
            self.assertEqual(logs.stdout.readline(), f"line {number}\n")
        self.assertEqual(self.drover("alloc", "exec", self.alloc, "/bin/true").returncode, 0)

    def test_root_needs_no_certificate_on_the_unix_socket(self) -> None:
        socket = f"{self.server.data_dir}/agent.sock"
        self.assertEqual(os.stat(socket).st_mode & 0o777, 0o600)
        for done in (self.drover("node", "status", f"-address=unix://{socket}", env={}),
                     self.drover("node", "status", env={"NOMAD_ADDR": f"unix://{socket}"})):
            self.assertIn("ready", done.stdout, done.stderr)
        self.assertIn('"ID":"count"', self.curl("--unix-socket", socket, "http://x/v1/jobs").stdout)
        done = self.drover("alloc", "exec", f"-address=unix://{socket}", self.alloc, "/bin/echo", "hello", env={})
        self.assertEqual(done.stdout, "hello\n", done.stderr)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
