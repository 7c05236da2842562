#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Mutual TLS between agents, as described in docs/operating/tls.md."""
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import unittest
from typing import Any, Iterator

from certificates import certificates, configure, tls
from drover import Agent, job, process_start, task, wait_for
from servers import Server, agree, wait_voters


@contextlib.contextmanager
def cluster() -> Iterator[tuple[list[Server], Any]]:
    """Three servers that know of one another, and a client; none is started."""
    servers = [Server(name) for name in ("a", "b", "c")]
    client = Agent(server=False, servers=[server.rpc_address for server in servers])
    with contextlib.ExitStack() as stack:
        for agent in (*servers, client):
            stack.push(agent)
        for server in servers:
            server.expect(3, servers)
        yield servers, client


class Tls(unittest.TestCase):
    def test_a_certificate_is_replaced_under_a_running_cluster(self) -> None:
        with certificates() as folder, cluster() as (servers, client):
            for server in servers:
                configure(server, folder, "server")
                server.start(ready=False)
            configure(client, folder, "client")
            wait_voters(servers, 3)
            leader = agree(servers)
            client.start()
            leader.run_job(job("early", [task()]))
            client.wait_running("early", 1)
            pid = client.wait_processes("sleep 3600", 1)[0]
            began = process_start(pid)

            os.mkdir(f"{folder}/new")
            for name in ("nomad-agent-ca.pem", "nomad-agent-ca-key.pem"):
                shutil.copy(f"{folder}/{name}", f"{folder}/new/{name}")
            for role in ("server", "client"):
                self.assertEqual(tls(f"{folder}/new", "cert", "create", f"-{role}").returncode, 0)
            follower = next(server for server in servers if server is not leader)
            # A reload with a mismatched key is rejected and logged.
            shutil.copy(f"{folder}/new/global-server-nomad.pem", f"{follower.dir}/cert.pem")
            follower.process.send_signal(signal.SIGHUP)
            wait_for("the wrong key is noticed", lambda: "does not match the certificate" in follower.log())
            for agent, role in [(server, "server") for server in servers] + [(client, "client")]:
                configure(agent, f"{folder}/new", role)
                agent.process.send_signal(signal.SIGHUP)
                wait_for("the new one is read", lambda: "configuration reloaded" in agent.log())
            serial = tls(folder, "cert", "info", "new/global-server-nomad.pem").stdout.split("\n")[0].split()[-1]
            shown = subprocess.run(
                f"openssl s_client -connect {leader.rpc_address} -cert {client.dir}/cert.pem -key {client.dir}/key.pem "
                "</dev/null 2>/dev/null | openssl x509 -noout -serial",
                shell=True, capture_output=True, text=True).stdout
            self.assertEqual(int(shown.strip().removeprefix("serial="), 16), int(serial))

            self.assertIs(agree(servers), leader)  # the reload caused no election
            leader.kill9()
            others = [server for server in servers if server is not leader]
            agree(others, but=leader.rpc_address)
            others[0].run_job(job("late", [task(args=["3601"])]))
            others[0].wait_running("late", 1)
            self.assertEqual(process_start(pid), began)

    def test_both_peers_log_a_rejected_certificate(self) -> None:
        with certificates() as folder, contextlib.ExitStack() as stack:
            server = Server("a")
            client = Agent(server=False, servers=[server.rpc_address])
            stack.push(server)
            stack.push(client)
            configure(server, folder, "server")
            server.start(ready=False)
            wait_for("it leads", server.leader)
            os.mkdir(f"{folder}/eu")
            shutil.copy(f"{folder}/nomad-agent-ca.pem", f"{folder}/eu")
            self.assertEqual(tls(folder, "cert", "create", "-client", "-region", "eu").returncode, 0)
            for end in (".pem", "-key.pem"):
                shutil.copy(f"{folder}/eu-client-nomad{end}", f"{folder}/eu/global-client-nomad{end}")
            configure(client, f"{folder}/eu", "client")
            client.start(ready=False)
            why = "the certificate is for client.eu.nomad, localhost; expected client.global.nomad or server.global"
            wait_for("both say why", lambda: why in client.log() and why in server.log())
            configure(client, folder, "client")
            client.process.send_signal(signal.SIGHUP)
            client.wait_ready()

    def test_tls_is_enabled_without_downtime(self) -> None:
        with certificates() as folder, cluster() as (servers, client):
            for server in servers:
                server.start(ready=False)
            wait_voters(servers, 3)
            client.start()
            servers[0].run_job(job("early", [task()]))
            client.wait_running("early", 1)
            steps = ["rpc_upgrade_mode = true", "rpc = true\n  rpc_upgrade_mode = true", "rpc = true"]
            for step in steps:
                for server in servers:
                    configure(server, folder, "server", step)
                    server.stop()
                    server.start(ready=False)
                    wait_for("it has caught up", lambda: server.leader() and server.knows("early"))
                    agree(servers)
                if step == steps[1]:
                    configure(client, folder, "client")
                    client.stop()
                    client.start()
            servers[0].run_job(job("late", [task(args=["3601"])]))
            client.wait_running("late", 1)
            self.assertEqual([one["ClientStatus"] for one in client.allocs("early")], ["running"])

    def test_minimum_version_and_cipher_suites(self) -> None:
        chosen = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"

        def handshake(server: Server, *options: str) -> str:
            """Returns the negotiated TLS version and cipher, with "(NONE)" if the handshake fails."""
            shown = subprocess.run(["openssl", "s_client", "-connect", server.rpc_address, *options], text=True,
                                   stdin=subprocess.DEVNULL, capture_output=True).stdout
            return " ".join(next(line for line in shown.splitlines() if line.startswith("New, ")).split()[1:])
        with certificates() as folder, contextlib.ExitStack() as stack:
            server = Server("a")
            client = Agent(server=False, servers=[server.rpc_address])
            stack.push(server)
            stack.push(client)
            configure(server, folder, "server", f'rpc = true\n  tls_cipher_suites = "{chosen}"')
            server.start(ready=False)
            wait_for("it leads", server.leader)
            self.assertIn("ECDHE-ECDSA-CHACHA20-POLY1305", handshake(server, "-tls1_2"))
            self.assertIn("(NONE)", handshake(server, "-tls1_2", "-cipher", "ECDHE-ECDSA-AES256-GCM-SHA384"))
            server.stop()
            configure(server, folder, "server", 'rpc = true\n  tls_min_version = "tls13"')
            server.start(ready=False)
            wait_for("it leads", server.leader)
            self.assertIn("(NONE)", handshake(server, "-tls1_2"))
            self.assertIn("TLSv1.3", handshake(server))
            configure(client, folder, "client", 'rpc = true\n  tls_min_version = "tls13"')
            client.start()
            client.run_job(job("one", [task()]))
            client.wait_running("one", 1)
            with open(f"/proc/{client.wait_processes('sleep 3600', 1)[0]}/environ") as environment:
                # The agent sets this variable for its own gRPC library. Tasks must not inherit it.
                self.assertNotIn("GRPC_SSL_CIPHER_SUITES", environment.read())
            server.stop()
            configure(server, folder, "server", 'rpc = true\n  tls_min_version = "tls10"')
            server.start(ready=False)
            self.assertEqual(server.process.wait(20), 1)
            self.assertIn('tls: tls_min_version is "tls10" (expected tls12 or tls13', server.log())

    def test_certificate_files_are_never_overwritten(self) -> None:
        with certificates() as folder:
            names = {"nomad-agent-ca", "global-server-nomad", "global-client-nomad"}
            self.assertEqual(set(os.listdir(folder)), {name + end for name in names for end in (".pem", "-key.pem")})
            for name in names:
                self.assertEqual(os.stat(f"{folder}/{name}-key.pem").st_mode & 0o777, 0o600)
            with open(f"{folder}/nomad-agent-ca-key.pem") as file:
                before = file.read()
            again = tls(folder, "ca", "create")
            self.assertEqual((again.returncode, again.stdout), (1, ""))
            self.assertIn("nomad-agent-ca-key.pem already exists and was not overwritten", again.stderr)
            with open(f"{folder}/nomad-agent-ca-key.pem") as file:
                self.assertEqual(file.read(), before)
            os.unlink(f"{folder}/global-server-nomad-key.pem")
            self.assertEqual(tls(folder, "cert", "create", "-server").returncode, 1)
            self.assertFalse(os.path.exists(f"{folder}/global-server-nomad-key.pem"))
            info = tls(folder, "cert", "info", "global-client-nomad.pem").stdout
            self.assertIn("[client.global.nomad localhost]", info)
            self.assertIn("[127.0.0.1]", info)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
