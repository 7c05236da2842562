# SPDX-License-Identifier: Apache-2.0
"""`operator debug` on a cluster with planted secrets: the archive describes the cluster and contains none of them."""
import base64
import json
import os
import re
import shutil
import subprocess
import tarfile
import unittest
from typing import Any

from consul import Consul
from drover import BUILD, Agent, wait_for
from servers import Server, agree
from vault import Vault

GOSSIP = base64.b64encode(b"a key for gossip, of 32 letters.").decode()
CONFIG = f"""
acl {{
  enabled           = true
  replication_token = "planted-replication"
}}
telemetry {{ otlp_headers = {{ Name = "planted-otlp" }} }}
ui {{
  vault {{ ui_url = "http://me:planted-link@vault.example" }}
}}
server {{ encrypt = "{GOSSIP}" }}
client {{
  meta {{ Name = "planted-node-meta" }}
}}
http_api_response_headers {{ X-Key = "planted-header" }}
plugin "mock" {{
  config {{ set_config_error = "planted-plugin-config" }}
}}
"""
JOB = """
job "shop" {
  meta { Name = "planted-meta" }
  group "g" {
    network {
      port "http" {}
    }
    service {
      name     = "shop"
      provider = "nomad"
      port     = "http"
      tags     = ["auth=planted-tag"]
    }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "echo planted-output; cat secrets/db; sleep 3600"]
      }
      env {
        PASSWORD = "planted-env"
        ID       = "planted-env-with-a-harmless-name"
      }
      template {
        destination = "secrets/db"
        data        = "planted-template {{ with nomadVar \\"nomad/jobs\\" }}{{ .password }}{{ end }}"
      }
    }
  }
}
"""
# These tasks fail with errors that quote a variable's value and a URL with a password.
FAILING = """
job "fails/often" {
  type = "batch"
  reschedule { attempts = 0 }
  group "command" {
    restart { attempts = 0 }
    task "t" {
      driver = "raw_exec"
      config { command = "/no/${FROM_VARIABLE}" }
      template {
        destination = "secrets/env"
        env         = true
        data        = "FROM_VARIABLE={{ with nomadVar \\"nomad/jobs\\" }}{{ .password }}{{ end }}"
      }
    }
  }
  group "download" {
    restart { attempts = 0 }
    task "t" {
      driver = "raw_exec"
      config { command = "/bin/true" }
      artifact {
        source = "http://me:planted-url@127.0.0.1:PORT/file?key=planted-query"
        headers { Name = "planted-artifact-header" }
      }
    }
  }
}
"""


def unpacked(path: str) -> dict[str, str]:
    with tarfile.open(path, "r:gz") as archive:
        return {member.name.removeprefix("drover-debug/"): file.read().decode()
                for member in archive if (file := archive.extractfile(member))}


class Debug(unittest.TestCase):
    agent: Any
    root: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = agent = Agent(CONFIG)
        cls.addClassCleanup(agent.destroy)
        agent.env = {name: value for name, value in agent.env.items() if not name.startswith(("CONSUL_", "VAULT_"))}
        agent.env["DATABASE"] = "planted-environment"
        with open(agent.config, "a") as config:
            config.write(f'log_file = "{agent.log_path}"\n')
        os.makedirs(os.path.join(agent.data_dir, "plugins"))
        shutil.copy(os.path.join(BUILD, "lib/drover/test-plugins/drover-device-mock"), agent.data_dir + "/plugins")
        agent.start(ready=False)
        cls.root = wait_for("bootstrap", lambda: agent.put("/v1/acl/bootstrap"))["SecretID"]
        cls.cli("var", "put", "nomad/jobs", "password=planted-variable")
        cls.cli("job", "run", "-detach", agent.job_file(JOB))
        cls.cli("job", "run", "-detach", agent.job_file(FAILING.replace("PORT", str(agent.http))))
        wait_for("one runs, two have failed", lambda: sorted(
            alloc["ClientStatus"] for alloc in json.loads(cls.cli("operator", "api", "/v1/allocations").stdout)
        ) == ["failed", "failed", "running"], every=0.1)

    @classmethod
    def cli(cls, *args: str, token: str = "", ok: bool = True) -> Any:
        return cls.agent.cli(*args, env={"NOMAD_TOKEN": token or cls.root}, ok=ok)

    def output(self) -> str:
        return os.path.join(self.agent.dir, self.id() + ".tar.gz")

    def test_the_archive_describes_the_cluster_without_secrets(self) -> None:
        def collect_with_logged_errors() -> Any:
            if os.path.exists(self.output()):
                os.unlink(self.output())
            env = dict(self.agent.env, NOMAD_ADDR=self.agent.address, NOMAD_TOKEN=self.root)
            with subprocess.Popen([self.agent.program, "operator", "debug", "-duration=2s", "-output", self.output()],
                                  env=env) as debug:
                while debug.poll() is None:
                    self.cli("plugin", "restart", "mock", ok=False)
            self.assertEqual(debug.returncode, 0)
            files = unpacked(self.output())
            return files if "(left out)" in files["agent/log.jsonl"] else None
        files = wait_for("an archive", collect_with_logged_errors)
        self.assertIn("planted-plugin-config", self.agent.log())
        self.assertEqual(os.stat(self.output()).st_mode & 0o777, 0o600)
        with open(os.path.join(self.agent.data_dir, "client", "secret-id")) as f:
            node_secret = f.read().strip()
        for name, text in files.items():
            for secret in "planted", GOSSIP, self.root, node_secret:
                self.assertNotIn(secret, name + text, name)

        self.assertNotIn("Not collected", files["README.txt"])
        shop = json.loads(files["jobs/default/shop.json"])["TaskGroups"][0]["Tasks"][0]
        self.assertEqual((shop["Driver"], shop["Resources"]["CPU"], shop["Env"]["PASSWORD"]),
                         ("raw_exec", 100, "(left out)"))
        self.assertIn("jobs/default/fails%2Foften.json", files)
        self.assertIn('"Driver Failure"', files["allocations.json"])
        node, = json.loads(files["nodes.json"])
        self.assertEqual(json.loads(files[f"nodes/{node['ID']}/node.json"])["Attributes"]["kernel.name"], "linux")
        self.assertIn('"raw_exec"', files[f"nodes/{node['ID']}/plugins.json"])
        self.assertEqual(json.loads(files["cluster/leader.json"]), f"127.0.0.1:{self.agent.rpc}")
        self.assertEqual(json.loads(files["agent/self.json"])["stats"]["raft"]["state"], "Leader")
        self.assertIn("nomad.raft.appliedIndex", files["agent/metrics-after.json"])

    def test_flags_add_agents_events_snapshots_and_past_logs_without_secrets(self) -> None:
        consul, vault = Consul(self), Vault(self)
        done = self.cli("debug", "-duration=1500ms", "-interval=1s", "-node-id=all", "-server-id=leader", "-verbose",
                        "-event-topic=all", "-event-index=1", "-log-file-export", "-stale=false", "-pprof-duration=1s",
                        "-consul-http-addr", consul.address, "-consul-token", consul.token,
                        "-vault-address", vault.address, "-output", self.output())
        files = unpacked(self.output())
        self.assertNotIn("Not collected", files["README.txt"])
        for name, text in files.items():
            for secret in "planted", self.root, consul.token:
                self.assertNotIn(secret, text, name)
        node, = json.loads(files["nodes.json"])
        for folder in "servers/leader", f"nodes/{node['ID']}":
            self.assertIn(f"Collected {folder}/log.jsonl", done.stdout)
            self.assertIn("server is ready", files[f"{folder}/export.log"])
            self.assertIn("Linux", files[f"{folder}/host.json"])
        indexes = [json.loads(line)["Index"] for line in files["events.jsonl"].splitlines()]
        self.assertEqual(indexes, sorted(set(indexes)))
        self.assertIn("JobRegistered", files["events.jsonl"])
        self.assertIn("shop", files["interval/0001/jobs.json"])
        self.assertIn("consul-1", files["consul/members.json"])
        self.assertIs(json.loads(files["vault/health.json"])["sealed"], False)

    def test_invalid_flags_are_refused(self) -> None:
        for flag, error in ("-node-class=gpu", "no node"), ("-node-id=zz", "no node"), ("-interval=0s", "-interval"):
            self.assertIn(error, self.cli("debug", flag, "-output", self.output(), ok=False).stderr)

    def test_agent_routes_show_no_credentials(self) -> None:
        text = "".join(self.cli("operator", "api", f"/v1/agent/{route}").stdout for route in ("self", "host"))
        self.assertEqual(set(re.findall(r"planted[-\w]*", text)), {"planted-node-meta", "planted-header"})
        self.assertNotIn(GOSSIP, text)

    def test_error_texts_are_included_on_request(self) -> None:
        self.cli("operator", "debug", "-duration=0s", "-error-texts", "-max-jobs=1", "-output", self.output())
        files = unpacked(self.output())
        self.assertIn("/no/[redacted]", files["allocations.json"])
        self.assertIn("1 of 2 omitted because of -max-jobs", files["README.txt"])
        jobs, = (text for name, text in files.items() if name.startswith("jobs/"))
        self.assertNotIn("planted", jobs)

    def test_unauthorized_data_is_listed_as_missing(self) -> None:
        self.cli("acl", "policy", "apply", "agent", self.agent.job_file('agent { policy = "read" }', "policy.hcl"))
        token = json.loads(self.cli("acl", "token", "create", "-policy=agent", "-json").stdout)["SecretID"]
        done = self.cli("operator", "debug", "-duration=0s", "-output", self.output(), token=token)
        files = unpacked(self.output())
        for text in done.stderr, files["README.txt"]:
            self.assertRegex(text, "Not collected: nodes.json: .*403")
        self.assertNotIn("shop", "".join(files.values()))

    def test_a_failure_leaves_no_file_and_replaces_none(self) -> None:
        done = self.agent.cli("operator", "debug", "-output", self.output(), ok=False)
        self.assertEqual((done.returncode, os.path.exists(self.output())), (1, False))
        self.assertIn("Permission denied", done.stderr)
        mine = self.agent.job_file("mine", "mine.txt")
        self.assertIn("exists", self.cli("operator", "debug", "-output", mine, ok=False).stderr)
        with open(mine) as f:
            self.assertEqual(f.read(), "mine")


class OtherServers(unittest.TestCase):
    def test_server_id_selects_the_log_of_that_server(self) -> None:
        servers = [Server("one"), Server("two")]
        for server in servers:
            self.addCleanup(server.destroy)
            server.expect(2, servers[:1])
            with open(server.config, "a") as config:
                config.write(f'log_file = "{server.log_path}"\n')
            server.start(ready=False)
            wait_for("its API", lambda: server.get("/v1/agent/members"))
        leader = agree(servers)
        for asked in servers:
            for name, meant in ("one", servers[0]), ("two.global", servers[1]), ("leader", leader):
                self.assertIn(meant.config, asked.cli("monitor", "export", "-on-disk", "-server-id", name).stdout)
        self.assertIn('unknown server "three"', leader.cli("monitor", "-server-id=three", ok=False).stderr)
        leader.cli("debug", "-server-id=all", "-duration=1ms", "-consul-http-addr=", "-vault-address=",
                   "-output", path := f"{leader.dir}/debug.tar.gz")
        self.assertLess({"servers/one.global/log.jsonl", "servers/two.global/log.jsonl"}, set(unpacked(path)))


if __name__ == "__main__":
    unittest.main(verbosity=2)
