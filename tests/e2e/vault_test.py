# SPDX-License-Identifier: Apache-2.0
"""Vault integration: a task logs in with its workload identity, and gets secrets in files, environment and arguments.
They survive Vault outages and agent crashes, and are revoked when the task ends."""
import unittest
from pathlib import Path
from typing import Any

from consul import Consul
from drover import Agent, wait_for
from files_with import files_with
from vault import Vault

JOB = """
job "app" {
  group "g" {
    task "main" {
      driver       = "raw_exec"
      kill_timeout = "1s"
      vault {
        role = "nomad-workloads"
      }
      secret "api" {
        provider = "vault"
        path     = "secret/api"
      }
      secret "own" {
        provider = "nomad"
        path     = "nomad/jobs/app"
      }
      env {
        API_KEY = "${secret.api.key}"
      }
      template {
        destination = "secrets/db"
        splay       = "0s"
        data        = <<EOT
{{ with secret "consul/creds/app" }}{{ .LeaseID }} {{ .Data.accessor }} {{ .Data.token }}{{ end }}
{{ with secret "kv/size" }}{{ .Data.size }}{{ end }} {{ range secrets "secret/" }}{{ . }} {{ end }}
{{ with pkiCert "pki/issue/web" "common_name=web" }}{{ .Cert }}{{ end }}
EOT
      }
      config {
        command = "/bin/sh"
        args    = ["-c", "echo $API_KEY $0 $(cat $NOMAD_SECRETS_DIR/vault_token) $VAULT_TOKEN; exec sleep 4721",
                   "${secret.own.word}"]
      }
    }
  }
}
"""


class WithVault(unittest.TestCase):
    def setUp(self) -> None:
        self.vault, self.consul = Vault(self), Consul(self)
        self.vault.put("/v1/secret/data/api", {"data": {"key": "k-4711"}})
        self.vault.put("/v1/kv/size", {"size": 12345678})
        self.vault.enable_consul_secrets(self.consul)
        self.vault.enable_pki()
        self.agent = Agent(f"""
log_level = "TRACE"
client {{ network_interface = "lo" }}
vault {{
  enabled = true
  address = "http://127.0.0.1:{self.vault.port}"
  default_identity {{
    extra_claims {{ who = "${{job.id}} at ${{vault.cluster}}" }}
  }}
}}""")
        self.addCleanup(self.agent.destroy)
        self.agent.start()
        self.agent.cli("var", "put", "nomad/jobs/app", "word=w-4712")
        self.vault.enable_jwt_auth(self.agent.address, token_period="10s",
                                   claim_mappings={"nomad_job_id": "job", "/extra_claims/who": "who"})

    def attributes(self) -> Any:
        return self.agent.get(f"/v1/node/{self.agent.get('/v1/nodes')[0]['ID']}")["Attributes"]

    def events(self) -> str:
        return str(self.agent.allocs("app"))

    def starts(self) -> list[list[str]]:
        """Returns the words printed at each start: both secrets, then the token from the file and the environment."""
        log = self.agent.cli("alloc", "logs", self.agent.allocs("app")[0]["ID"], ok=False).stdout
        return [line.split() for line in log.splitlines()]

    def files(self) -> str:
        with open(f"{self.agent.alloc_dir(self.agent.allocs('app')[0]['ID'])}/main/secrets/db") as file:
            return file.read()

    def test_token_lifecycle(self) -> None:
        agent, vault = self.agent, self.vault
        wait_for("Vault is known", lambda: self.attributes().get("vault.version") == vault.version)
        vault.seal()
        agent.cli("job", "run", "-detach", agent.job_file(JOB))
        wait_for("the task waits", lambda: "Waiting for a Vault token: Vault returned 503: Vault is sealed" in
                 self.events())
        vault.unseal()
        [task] = agent.wait_processes("^sleep 4721", 1)
        token = wait_for("the task's output", self.starts)[0][-1]
        self.assertEqual(self.starts(), [["k-4711", "w-4712", token, token]])
        accessor = vault.lookup(token)["accessor"]
        self.assertEqual(vault.token_accessors(), [accessor])
        self.assertEqual(vault.lookup(token)["meta"],
                         {"role": "nomad-workloads", "job": "app", "who": "app at default"})
        made = self.files()
        lease, consul_accessor, consul_token = made.split()[:3]
        self.assertEqual(vault.leases(), [lease])
        self.assertEqual(self.consul.get(f"/v1/acl/token/{consul_accessor}")["SecretID"], consul_token)
        self.assertIn(f"{consul_token}\n12345678 api \n-----BEGIN CERTIFICATE-----\n", made)

        # The token and secrets survive an agent crash during a Vault outage.
        vault.update_role(token_period="40s")
        [state] = Path(agent.data_dir, "client", "tokens").glob("*[0-9a-f]")
        before = state.read_bytes()
        wait_for("the agent has stored a longer lease",
                 lambda: state.read_bytes() != before and vault.lookup(token)["ttl"] > 10)
        # From its next renewal on, the token cannot expire during the test, so it disappears only if it is revoked.
        vault.update_role(token_period="1h")
        vault.stop()
        agent.kill9()
        agent.start()
        wait_for("the log says so", lambda: "Vault is unreachable" in agent.log())
        vault.start()
        wait_for("the token is renewed", lambda: vault.lookup(token)["ttl"] > 40, every=0.2)
        self.assertEqual((vault.token_accessors(), self.files()), ([accessor], made))
        self.assertEqual(agent.find_processes("^sleep 4721"), [task])

        # Secrets appear in no file except the task's own output.
        for secret in (token, consul_token):
            left = [path for path in files_with(secret, agent.dir) if "/alloc/logs/" not in path]
            self.assertEqual(left, [])

        # Stop the task during a Vault outage, and kill the agent before Vault returns.
        vault.stop()
        agent.cli("job", "stop", "app")
        agent.wait_status("app", "complete")
        agent.kill9()
        vault.start()
        self.assertEqual(vault.token_accessors(), [accessor])
        agent.start()
        wait_for("nothing is good any more", lambda: not vault.token_accessors() and not vault.leases())
        self.assertNotIn(consul_accessor, self.consul.token_accessors())
        agent.cli("job", "stop", "-purge", "app")
        agent.wait_nothing_left()

    def test_a_revoked_token_is_replaced(self) -> None:
        agent, vault = self.agent, self.vault
        agent.cli("job", "run", "-detach", agent.job_file(JOB))
        agent.wait_running("app", 1)
        wait_for("a first start", lambda: len(self.starts()) == 1)
        first_lease = self.files().split()[0]
        certificate = self.files().partition("BEGIN")[2]
        vault.revoke(self.starts()[0][-1])
        wait_for("a second one", lambda: self.starts()[1:])
        second = self.starts()[1][-1]
        self.assertEqual(vault.token_accessors(), [vault.lookup(second)["accessor"]])
        self.assertEqual(self.starts()[1][2:], [second, second])
        wait_for("the restart event", lambda: "Vault: new Vault token acquired" in self.events())
        wait_for("other credentials", lambda: vault.leases() == self.files().split()[:1] != [first_lease])
        wait_for("the new token is renewed", lambda: "last_renewal" in vault.lookup(second), every=0.2)
        self.assertEqual((len(self.starts()), agent.log().count("Restart Signaled")), (2, 1))
        self.assertEqual(self.files().partition("BEGIN")[2], certificate)


if __name__ == "__main__":
    unittest.main()
