#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that the agent never silently ignores a setting that restricts access or protects data. See
docs/operating/agent.md#protective-settings."""
import gzip
import os
import signal
import unittest
import urllib.request
from pathlib import Path

from certificates import certificates
from drover import DEADLINE, job, task, wait_for
from files_with import files_with
from layered_agent import LayeredAgent
from ports import free_ports
from require import require

NOT_ENFORCED = r"ERROR.*a protective setting is not enforced.*"


class Refused(unittest.TestCase):
    def check_refused(self, agent: LayeredAgent, good: str, bad: str, message: str) -> None:
        """Checks that the configuration `bad` is rejected by `config validate`, at an agent's first start and on
        reload. An agent that already has state must still start with it."""
        agent.write(bad)
        validated = agent.cli("config", "validate", agent.dir, ok=False)
        self.assertEqual(validated.returncode, 1, validated.stdout)
        self.assertRegex(validated.stderr, message)
        for _ in range(2):
            self.assertRegex(agent.refused_start(), message)
            os.makedirs(f"{agent.data_dir}/server", exist_ok=True)

        agent.write(good)
        agent.cli("config", "validate", agent.dir)
        self.assertNotRegex(agent.restart(), NOT_ENFORCED)
        agent.write(bad)
        agent.process.send_signal(signal.SIGHUP)
        wait_for("the reload is refused", lambda: "configuration not reloaded" in agent.log())

        self.assertRegex(agent.restart(), NOT_ENFORCED + message)
        agent.process.send_signal(signal.SIGHUP)
        wait_for("a known problem does not block a reload", lambda: "configuration reloaded" in agent.log())

    def test_an_unsupported_keyring_provider(self) -> None:
        self.check_refused(LayeredAgent(self), 'keyring "aead" {}', 'keyring "awskms" { active = true }', "awskms")

    def test_a_later_file_that_disables_acls(self) -> None:
        agent = LayeredAgent(self)
        agent.write("acl { enabled = true }", "base.hcl")
        self.check_refused(agent, "", "acl { enabled = false }", r"acl.enabled is true in \S+base.hcl, but \S+more.hcl")

    def test_a_server_with_a_client_certificate(self) -> None:
        folder = self.enterContext(certificates())
        good, bad = (f"""tls {{
            rpc       = true
            ca_file   = "{folder}/nomad-agent-ca.pem"
            cert_file = "{folder}/global-{role}-nomad.pem"
            key_file  = "{folder}/global-{role}-nomad-key.pem"
        }}""" for role in ("server", "client"))
        self.check_refused(LayeredAgent(self), good, bad, "a server needs server.global.nomad")

    def test_an_unknown_deny_list_on_a_client(self) -> None:
        require(os.geteuid() == 0, "needs root")
        server = LayeredAgent(self)
        server.restart()
        agent = LayeredAgent(self, client=True, server=False, servers=[f"127.0.0.1:{server.rpc}"])
        self.check_refused(agent, "", 'client { options { "users.denylist" = "root" } }', "no such list")

    def test_unused_server_addresses_are_reported(self) -> None:
        agent = LayeredAgent(self, client=True, servers=[f"127.0.0.1:{free_ports(1)[0]}"])
        self.assertRegex(agent.cli("config", "validate", agent.dir).stderr, "client.servers .* not used")


class Enforced(unittest.TestCase):
    def test_older_list_names(self) -> None:
        require(os.geteuid() == 0, "needs root")
        agent = LayeredAgent(self, client=True, env={"HIDDEN": "hidden", "SHOWN": "shown"})
        agent.write("""client { options {
            "driver.whitelist"     = "raw_exec, exec"
            "driver.blacklist"     = "exec"
            "env.blacklist"        = "OTHER, HIDDEN"
            "user.blacklist"       = "root, nobody"
            "user.checked_drivers" = "exec, raw_exec"
        } }""")
        agent.restart()
        agent.run_job(job("env", [task(command="/bin/sh", args=["-c", 'echo "$SHOWN/$HIDDEN"'])], kind="batch"))
        alloc = agent.wait_status("env", "complete")[0]
        output = wait_for("output", lambda: "".join(Path(p).read_text() for p in agent.log_files(alloc["ID"], "t")))
        self.assertEqual(output, "shown/\n")
        agent.run_job(job("user", [task(User="nobody")]))
        wait_for("the user is refused", lambda: "is disallowed" in str(agent.allocs("user")))
        for reason in ("is in driver.denylist", "is not in driver.allowlist"):
            wait_for(f"a driver {reason}", lambda: reason in agent.log())

    def test_job_max_source_size(self) -> None:
        agent = LayeredAgent(self)

        def submit(name: str, password: str) -> str:
            source = {"Source": "x" * 78, "Format": "hcl2", "VariableFlags": {"pw": password}}
            return str(agent.put("/v1/jobs", {"Job": job(name, [task()]), "Submission": source})["Warnings"])

        def source_status(name: str) -> int:
            return int(agent.status("GET", f"/v1/job/{name}/submission?version=0"))

        kept, dropped = "k" * 20, "d" * 21
        agent.write('server { job_max_source_size = "100" }')
        agent.restart()
        self.assertNotIn("job_max_source_size", submit("fits", kept))
        self.assertIn("101 bytes, and job_max_source_size allows 100", submit("large", dropped))
        self.assertEqual([source_status("fits"), source_status("large")], [200, 404])
        agent.write('server { job_max_source_size = "0" }')
        agent.restart()
        submit("none", dropped)
        self.assertEqual([source_status("fits"), source_status("none")], [404, 404])
        agent.stop()
        self.assertTrue(files_with(kept, agent.data_dir))
        self.assertEqual(files_with(dropped, agent.data_dir), [])

    def test_content_security_policy(self) -> None:
        agent = LayeredAgent(self)

        def policy(settings: str) -> str:
            agent.write(f"ui {{ content_security_policy {{ {settings} }} }}")
            agent.restart()
            require(agent.get("/v1/agent/self")["config"]["UI"]["Enabled"], "built without the web UI")
            with urllib.request.urlopen(f"{agent.address}/ui/", timeout=DEADLINE) as response:
                return str(response.headers["Content-Security-Policy"])

        self.assertRegex(policy("""img_src = ["'none'"] style_src = ["'self'", "data:"] script_src = []"""),
                         r"^default-src 'none'; script-src 'self'; style-src 'self' data: 'nonce-\w+'; img-src 'none';")
        self.assertIn("style-src 'none';", policy("""style_src = ["'none'"]"""))


class SnapshotContents(unittest.TestCase):
    def test_save_says_that_tokens_are_readable(self) -> None:
        agent = LayeredAgent(self, extra="acl { enabled = true }")
        agent.restart()
        agent.token = agent.put("/v1/acl/bootstrap")["SecretID"]
        agent.put("/v1/var/db", {"Items": {"password": "value-of-a-variable"}})
        agent.run_job(job("web", [task(Env={"PASSWORD": "value-in-a-job"})]))
        agent.write("a long enough passphrase", "passphrase")
        for number, flag in enumerate(["-redact", f"-passphrase-file={agent.dir}/passphrase"]):
            file = Path(agent.dir, f"{number}.snap")
            output = agent.cli("operator", "snapshot", "save", flag, str(file)).stdout
            contents = gzip.decompress(file.read_bytes())
            self.assertIn(agent.token.encode(), contents)
            self.assertIn(b"value-in-a-job", contents)
            self.assertNotIn(b"value-of-a-variable", contents)
            self.assertIn("protect it like a management token", output)


if __name__ == "__main__":
    unittest.main(verbosity=2)
