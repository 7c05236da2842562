# SPDX-License-Identifier: Apache-2.0
"""Tests the warnings and metrics for expiring certificates, and their replacement with `tls cert create -force`."""
import os
import re
import signal
import subprocess
import time
import unittest
from pathlib import Path
from typing import Any

from certificates import certificates, configure, tls
from drover import Agent, wait_for
from require import require, require_program

HOUR, DAY = 3600, 86400
CA, SERVER = "nomad-agent-ca", "global-server-nomad"
OPENSSL_CONFIG = f"""
[ca]
default_ca = ca
database = index
rand_serial = yes
serial = serial
new_certs_dir = .
default_md = sha256
policy = policy
private_key = {CA}-key.pem
certificate = {CA}.pem
[policy]
commonName = supplied
[{CA}]
basicConstraints = critical,CA:true
[{SERVER}]
subjectAltName = DNS:server.global.nomad
"""


class CertificateExpiry(unittest.TestCase):
    def setUp(self) -> None:
        require_program("openssl")
        self.folder = self.enterContext(certificates())
        self.agent = Agent(client=False)
        self.addCleanup(self.agent.destroy)

    def reissue(self, stem: str, age: int, remaining: int, name: str = "server.global.nomad") -> None:
        """Replaces the certificate with one that has the given validity, in seconds."""
        Path(self.folder, "index").write_text("")
        Path(self.folder, "openssl.cnf").write_text(OPENSSL_CONFIG)
        start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + offset)) for offset in (-age, remaining))
        for args in (["req", "-new", "-key", f"{stem}-key.pem", "-subj", f"/CN={name}", "-out", "request"],
                     ["ca", "-batch", "-notext", "-config", "openssl.cnf", "-extensions", stem, "-in", "request",
                      "-startdate", start, "-enddate", end, "-out", f"{stem}.pem"] + ["-selfsign"] * (stem == CA)):
            done = subprocess.run(["openssl", *args], cwd=self.folder, capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stderr)
        configure(self.agent, self.folder, "server")

    def doctor(self) -> list[str]:
        """Returns the results for the certificate and its CA."""
        output = self.agent.cli("doctor", "-config", self.agent.config, ok=False).stdout
        return re.findall(r"(?m)^(\w+) +certificates", output)

    def gauge_days(self, name: str) -> Any:
        values = {gauge["Name"]: gauge["Value"] for gauge in self.agent.get("/v1/metrics")["Gauges"]}
        return round(values[f"nomad.agent.tls.{name}_seconds"] / DAY)

    def test_the_warning_period_depends_on_the_lifetime(self) -> None:
        for age, remaining, expected in ((334 * DAY, 31 * DAY, "ok"), (336 * DAY, 29 * DAY, "warning"),
                                         (16 * HOUR, 8 * HOUR, "ok"), (19 * HOUR, 5 * HOUR, "warning"),
                                         (DAY, -HOUR, "error")):
            with self.subTest(age=age, remaining=remaining):
                self.reissue(SERVER, age, remaining)
                self.assertEqual(self.doctor()[:1], [expected])

    def test_backdating_by_the_cluster_ca_does_not_count_as_lifetime(self) -> None:
        self.reissue(CA, DAY, 1000 * DAY, "drover cluster CA test")
        self.reissue(SERVER, HOUR, 1100)
        self.assertEqual(self.doctor(), ["ok", "ok"])

    def test_only_the_issuing_ca_counts(self) -> None:
        self.reissue(CA, 1000 * DAY, 80 * DAY, "Old CA")
        self.reissue(SERVER, HOUR, 70 * DAY)
        self.assertEqual(self.doctor(), ["ok", "warning"])
        bundle = Path(self.agent.dir, "ca.pem")
        old = bundle.read_text()
        with certificates() as successor:
            configure(self.agent, successor, "server")
        bundle.write_text(old + bundle.read_text())
        self.assertEqual(self.doctor(), ["ok", "ok"])

    def test_the_log_and_metrics_follow_reloads(self) -> None:
        configure(self.agent, self.folder, "server")
        agent = self.agent.start(ready=False)
        self.assertEqual(wait_for("metrics", lambda: self.gauge_days("cert.expiration")), 365)
        self.assertEqual([self.gauge_days(name) for name in ("ca.expiration", "cert.warning", "ca.warning")],
                         [1825, 30, 90])
        self.assertNotIn("expires soon", agent.log())
        self.reissue(SERVER, 345 * DAY, 20 * DAY)
        agent.process.send_signal(signal.SIGHUP)
        wait_for("a warning", lambda: "the certificate expires soon" in agent.log())
        self.assertEqual(self.gauge_days("cert.expiration"), 20)
        self.assertEqual(tls(self.folder, "cert", "create", "-server", "-force").returncode, 0)
        configure(agent, self.folder, "server")
        agent.process.send_signal(signal.SIGHUP)
        wait_for("the new certificate", lambda: self.gauge_days("cert.expiration") == 365)
        self.assertEqual(agent.log().count("expires soon"), 1)

    def test_the_leader_lists_the_certificates_of_other_agents(self) -> None:
        require(os.geteuid() == 0, "needs root")
        leader = Agent('server {\n min_heartbeat_ttl = "1s"\n heartbeat_grace = "1h"\n}\n'
                       'autopilot {\n cleanup_dead_servers = false\n server_stabilization_time = "1s"\n}', client=False)
        join = f'server {{\n bootstrap_expect = 0\n retry_join = ["127.0.0.1:{leader.serf}"]\n}}'
        follower, third = (Agent(f'name = "{name}"\n{join}', client=False) for name in ("follower", "third"))
        client = Agent('name = "client"', server=False, servers=[f"127.0.0.1:{leader.rpc}"])
        for agent, remaining in ((leader, 300 * DAY), (third, 300 * DAY), (follower, DAY), (client, DAY)):
            self.addCleanup(agent.destroy)
            self.reissue(SERVER, 100 * DAY, remaining)
            configure(agent, self.folder, "server")
            agent.start(ready=False)
            wait_for("a leader", lambda: leader.get("/v1/status/leader"))

        def subjects(kind: str) -> set[str]:
            return {each["Subject"] for each in leader.get("/v1/problems")["Problems"] if each["Kind"] == kind}

        wait_for("both certificates", lambda: subjects("certificate-expiring") == {"follower.global", "client"})
        self.assertIn("drover tls cert create -force", leader.cli("health", ok=False).stdout)
        configure(client, self.folder, "client")
        client.process.send_signal(signal.SIGHUP)
        wait_for("the replacement", lambda: subjects("certificate-expiring") == {"follower.global"})
        wait_for("three voters", lambda: sum(
            server["Voter"] for server in leader.get("/v1/operator/raft/configuration")["Servers"]) == 3)
        follower.kill9()
        wait_for("an unhealthy server", lambda: subjects("server-unhealthy") == {"follower.global"})

    def test_force_keeps_permissions_and_replaces_both_files_or_neither(self) -> None:
        require(os.geteuid() == 0, "needs root")
        key, certificate = Path(self.folder, SERVER + "-key.pem"), Path(self.folder, SERVER + ".pem")
        os.chown(key, 1234, 1235)
        key.chmod(0o640)
        old, files = key.read_text(), sorted(os.listdir(self.folder))
        self.assertIn("pass -force", tls(self.folder, "cert", "create", "-server").stderr)
        certificate.unlink()
        certificate.mkdir()
        self.assertIn("not a regular file", tls(self.folder, "cert", "create", "-server", "-force").stderr)
        self.assertEqual(key.read_text(), old)
        certificate.rmdir()
        self.assertEqual(tls(self.folder, "cert", "create", "-server", "-force").returncode, 0)
        self.assertNotEqual(key.read_text(), old)
        self.assertEqual((key.stat().st_uid, key.stat().st_gid, key.stat().st_mode & 0o777), (1234, 1235, 0o640))
        self.assertEqual(sorted(os.listdir(self.folder)), files)


if __name__ == "__main__":
    unittest.main()
