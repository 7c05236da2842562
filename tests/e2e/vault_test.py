# SPDX-License-Identifier: Apache-2.0
"""A task that lives on Vault: it logs in as who it is, has its secrets in files, environment and arguments, and keeps
them while Vault is away and the agent is killed; in the end nothing of it is good any more.
"""
import os
import sys
import unittest
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import Agent, wait_for  # noqa: E402
from files_with import files_with  # noqa: E402
from vault import VERSION, Vault  # noqa: E402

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
{{ with secret "database/creds/app" }}{{ .Data.username }}:{{ .Data.password }}{{ end }}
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
        self.vault = Vault(token_ttl=6)
        self.vault.kv = {"secret/api": {"key": "k-4711"}, "kv/size": {"size": 12345678}}
        self.addCleanup(self.vault.close)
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

    def attributes(self) -> Any:
        return self.agent.get(f"/v1/node/{self.agent.get('/v1/nodes')[0]['ID']}")["Attributes"]

    def events(self) -> str:
        return str(self.agent.allocs("app"))

    def said(self) -> list[list[str]]:
        """Each start's words: the secrets, and the token from the file and from the environment."""
        log = self.agent.cli("alloc", "logs", self.agent.allocs("app")[0]["ID"], ok=False).stdout
        return [line.split() for line in log.splitlines()]

    def files(self) -> str:
        with open(f"{self.agent.alloc_dir(self.agent.allocs('app')[0]['ID'])}/main/secrets/db") as file:
            return file.read()

    def test_a_life_with_vault(self) -> None:
        agent, vault = self.agent, self.vault
        wait_for("Vault is known", lambda: self.attributes().get("vault.version") == VERSION)
        vault.sealed = True
        agent.cli("job", "run", "-detach", agent.job_file(JOB))
        wait_for("the task waits", lambda: "Waits for a token of Vault: Vault answers 503: Vault is sealed" in
                 self.events())
        vault.sealed = False
        [task] = agent.wait_processes("^sleep 4721", 1)
        [token] = vault.good_tokens()
        self.assertEqual(vault.tokens[token]["claims"]["nomad_job_id"], "app")
        self.assertEqual(vault.tokens[token]["claims"]["extra_claims"], {"who": "app at default"})
        wait_for("its secrets", lambda: self.said() == [["k-4711", "w-4712", token, token]])
        made = self.files()
        [lease] = vault.leases
        self.assertIn(f"{lease[-12:]}\n12345678 api \ncertificate ", made)

        # Neither a killed agent nor a Vault that is away for a while takes anything from it.
        vault.token_ttl = 16
        renewals = vault.renewals
        wait_for("a longer lease", lambda: vault.renewals > renewals)
        vault.stop()
        agent.kill9()
        agent.start()
        wait_for("the log says so", lambda: "Vault does not answer" in agent.log())
        vault.start()
        renewals = vault.renewals
        wait_for("the token is renewed", lambda: vault.renewals > renewals)
        self.assertEqual((vault.good_tokens(), self.files()), ([token], made))
        self.assertEqual(agent.find_processes("^sleep 4721"), [task])

        # What is secret is on no disk and in no log; of what the task prints itself it is in the files of its output.
        for secret in (token, lease[-12:]):
            left = [path for path in files_with(secret, agent.dir) if "/alloc/logs/" not in path]
            self.assertEqual(left, [])

        # It ends while Vault is away, and the agent dies before that is back.
        vault.stop()
        agent.cli("job", "stop", "app")
        agent.wait_status("app", "complete")
        agent.kill9()
        vault.start()
        self.assertEqual(vault.good_tokens(), [token])
        agent.start()
        wait_for("nothing is good any more", lambda: not vault.good_tokens() and not vault.leases)
        agent.cli("job", "stop", "-purge", "app")
        agent.wait_nothing_left()

    def test_a_token_that_is_lost_is_replaced(self) -> None:
        agent, vault = self.agent, self.vault
        agent.cli("job", "run", "-detach", agent.job_file(JOB))
        agent.wait_running("app", 1)
        wait_for("a first start", lambda: len(self.said()) == 1)
        [first] = vault.good_tokens()
        vault.revoke(first)
        wait_for("a second one", lambda: len(self.said()) == 2)
        [second] = vault.good_tokens()
        self.assertEqual(self.said()[1][2:], [second, second])
        self.assertIn("Vault: new Vault token acquired", self.events())
        wait_for("other credentials", lambda: [lease[-12:] in self.files() for lease in vault.leases] == [True])


if __name__ == "__main__":
    unittest.main()
