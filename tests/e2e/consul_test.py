# SPDX-License-Identifier: Apache-2.0
"""Consul integration: service registration, checks and templates, also across Consul outages and agent crashes."""
import json
import os
import signal
import unittest
import urllib.request
from typing import Any

from consul import VERSION_CONSTRAINT, Consul
from drover import Agent, wait_for
from fake_consul_proxy import REGISTER, FakeConsulProxy
from ports import free_ports
from web_job import web_job

READER = """
job "reader" {
  group "g" {
    task "main" {
      driver       = "raw_exec"
      kill_timeout = "1s"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat $NOMAD_TASK_DIR/conf; exec sleep 4713"]
      }
      template {
        destination = "local/conf"
        splay       = "0s"
        data        = <<EOT
key={{ key "app/color" }} or={{ keyOrDefault "app/none" "usual" }} {{ range ls "app" }}{{ .Key }} {{ end }}
EOT
        wait {
          min = "0s"
        }
      }
      template {
        destination = "local/servers"
        change_mode = "noop"
        data = "{{ range service `web` }}{{ .Address }}:{{ .Port }} {{ end }}{{ range services }}{{ .Name }} {{ end }}"
        wait {
          min = "0s"
        }
      }
    }
  }
}
"""

# The task reads its secret once, and then passes its check only if that was good.
SHOP = """
job "shop" {
  group "g" {
    count = 3
    update { max_parallel = 1 }
    task "main" {
      driver       = "raw_exec"
      kill_timeout = "1s"
      config {
        command = "/bin/sh"
        args    = ["-c", "cp $NOMAD_TASK_DIR/key $NOMAD_TASK_DIR/used; exec sleep 4714"]
      }
      template {
        destination = "local/key"
        splay       = "0s"
        data        = "{{ with nomadVar `nomad/jobs/shop` }}{{ .key }}{{ end }}"
      }
      service {
        name = "shop"
        check {
          type     = "script"
          command  = "/bin/sh"
          args     = ["-c", "grep good $NOMAD_TASK_DIR/used || exit 2"]
          interval = "1s"
          timeout  = "5s"
        }
      }
    }
  }
}
""".replace("service {", VERSION_CONSTRAINT + "\nservice {")


def consul_job(name: str = "web", check_restart: bool = False) -> str:
    return web_job(name=name, check_restart=check_restart).replace("service {", VERSION_CONSTRAINT + "\nservice {")


class WithConsul(unittest.TestCase):
    def setUp(self) -> None:
        self.consul = Consul(self)
        self.proxy = FakeConsulProxy(self, self.consul)
        self.agent = Agent(f"""
client {{ network_interface = "lo" }}
consul {{
  address = "127.0.0.1:{self.proxy.port}"
  token   = "{self.consul.token}"
  task_identity {{
    aud = ["consul.io"]
  }}
  service_identity {{
    extra_claims {{ job = "${{job.id}}" }}
    aud = ["consul.io"]
  }}
}}""")
        self.addCleanup(self.agent.destroy)
        self.agent.start()

    def server(self) -> Any:
        return self.agent.wait_processes(r"http\.server --bind", 1)[0]

    def wait_statuses(self, name: str, *statuses: str) -> None:
        wait_for(f"{name} is {statuses}", lambda: self.consul.statuses(name) == list(statuses))

    def test_a_bad_secret_takes_one_replica_and_health_names_it(self) -> None:
        agent = self.agent
        agent.cli("var", "put", "nomad/jobs/shop", "key=good")
        agent.cli("job", "run", agent.job_file(SHOP))
        agent.cli("var", "put", "-force", "nomad/jobs/shop", "key=bad")
        wait_for("the problems", lambda: {"check-failing", "template-held"} <= {
            one["Kind"] for one in agent.get("/v1/problems")["Problems"]}, 120, every=0.5)
        self.assertEqual(sorted(self.consul.statuses("shop")), ["critical", "passing", "passing"])
        agent.cli("var", "put", "-force", "nomad/jobs/shop", "key=good, too")
        wait_for("all have restarted", lambda: all(
            alloc["TaskStates"]["main"]["Restarts"] for alloc in agent.allocs("shop")), 120, every=0.5)
        self.wait_statuses("shop", "passing", "passing", "passing")

    def test_service_lifecycle(self) -> None:
        agent, consul = self.agent, self.consul
        # `job run` returns when the deployment ends, which requires the Consul checks to pass.
        agent.cli("job", "run", agent.job_file(consul_job(check_restart=True)))
        self.wait_statuses("web", "passing")
        self.wait_statuses("web-script", "warning")
        one = consul.named("web")[0]
        alloc = agent.allocs("web")[0]["ID"]
        self.assertEqual(one["ID"], f"_nomad-task-{alloc}-group-g-web-http")
        self.assertEqual(one["Tags"], ["in=dc1"])
        self.assertEqual((one["Meta"]["version"], one["Meta"]["external-source"]), ("7", "nomad"))
        self.assertEqual(agent.get("/v1/services"), [])
        self.assertIn("success", agent.cli("alloc", "checks", alloc).stdout)
        self.assertEqual({claims["nomad_service"]: token in self.proxy.tokens_used(REGISTER)
                          for token, claims in self.proxy.logins.items()}, {"web": True, "web-script": True})
        self.assertEqual([claims["extra_claims"] for claims in self.proxy.logins.values()], [{"job": "web"}] * 2)
        attributes = agent.get(f"/v1/node/{agent.get('/v1/nodes')[0]['ID']}")["Attributes"]
        self.assertEqual((attributes["consul.version"], attributes["unique.consul.name"]),
                         (consul.version, "consul-1"))
        self.assertEqual([(s["Tags"], s["Port"]) for s in consul.named("nomad-client")], [(["http"], agent.http)])
        self.wait_statuses("nomad", "passing", "passing", "passing")

        # After an agent crash, live services are not registered again, and orphaned ones are removed.
        before, calls = self.server(), len(self.proxy.requests)
        agent.kill9()
        for name, meta in (("left", one["Meta"]), ("of-others", {})):
            consul.put(REGISTER, {"Name": name, "Meta": meta})
        agent.start()
        wait_for("cleaned up", lambda: not consul.named("left"))
        self.assertEqual((self.server(), consul.statuses("web")), (before, ["passing"]))
        self.assertFalse([call for call in self.proxy.requests[calls:] if "group-g-web" in call.path])

        os.kill(before, signal.SIGSTOP)
        wait_for("another server", lambda: agent.find_processes(r"http\.server --bind") not in ([], [before]))
        self.wait_statuses("web", "passing")

        agent.cli("job", "stop", "web")
        wait_for("no services", lambda: not consul.named("web") and not consul.named("web-script"))
        wait_for("the logout", lambda: not self.proxy.logins)
        agent.stop()
        self.assertEqual(list(consul.services()), ["of-others"])

    def test_long_consul_outage(self) -> None:
        """Simulates a long outage: TTL checks expire, and a job is stopped meanwhile."""
        agent, consul = self.agent, self.consul
        for name in ("web", "old"):
            agent.cli("job", "run", agent.job_file(consul_job(name=name)))
        self.wait_statuses("web-script", "warning")
        [alloc] = agent.allocs("web")
        self.proxy.stop()
        agent.cli("job", "stop", "old")
        agent.wait_status("old", "complete")
        wait_for("the outage is logged", lambda: "Consul is unreachable" in agent.log())
        [check] = consul.checks("web-script")
        consul.put(f"/v1/agent/check/fail/{check['CheckID']}")  # simulates the expiry of the check's TTL
        self.wait_statuses("web-script", "critical")
        self.assertEqual(len(consul.named("old")), 1)
        self.proxy.start()
        wait_for("what was stopped is gone", lambda: not consul.named("old") and not consul.named("old-script"))
        self.wait_statuses("web", "passing")
        self.wait_statuses("web-script", "warning")
        [now] = agent.allocs("web")
        self.assertEqual((now["ID"], now["ClientStatus"], now["TaskStates"]["server"]["Restarts"]),
                         (alloc["ID"], "running", 0))

    def test_services_are_registered_again_after_consul_loses_them(self) -> None:
        agent, consul = self.agent, self.consul
        agent.cli("job", "run", agent.job_file(consul_job()))
        self.wait_statuses("web", "passing")
        before = self.server()
        consul.stop()
        wait_for("the log says so", lambda: "Consul is unreachable" in agent.log())
        consul.erase_services()
        consul.start()
        self.wait_statuses("web", "passing")
        self.wait_statuses("web-script", "warning")
        self.assertEqual(self.server(), before)
        told = [agent.log().count(text) for text in ("Consul is unreachable", "Consul is reachable again")]
        self.assertEqual(told, [1, 1])
        self.assertNotIn(consul.token, agent.log())

    def test_templates_query_consul(self) -> None:
        agent, consul = self.agent, self.consul

        def task_output() -> Any:
            allocs = agent.allocs("reader")
            return agent.cli("alloc", "logs", allocs[0]["ID"], ok=False).stdout if allocs else ""

        agent.cli("job", "run", "-detach", agent.job_file(READER))
        wait_for("the task waits", lambda: "Missing: kv.block(app/color)" in str(agent.allocs("reader")))
        consul.put_key("app/color", "blue")
        # The template function `ls` does not wait for missing keys, so the task may have run once without them. Check
        # only its latest output.
        wait_for("the key", lambda: task_output().endswith("key=blue or=usual color \n"))
        consul.put_key("app/color", "red")
        consul.put_key("app/size", "7")
        wait_for("the new key", lambda: task_output().endswith("key=red or=usual color size \n"))

        # Templates use a Consul token from the task's workload identity, which is revoked when the task ends.
        [(token, claims)] = self.proxy.logins.items()
        self.assertEqual((claims["nomad_job_id"], claims["aud"]), ("reader", "consul.io"))
        self.assertEqual(self.proxy.tokens_used("/v1/kv/app/color"), {token})

        agent.cli("job", "run", "-detach", agent.job_file(consul_job()))
        servers = f"{agent.alloc_dir(agent.allocs('reader')[0]['ID'])}/main/local/servers"

        def listed() -> bool:
            with open(servers, encoding="utf-8") as file:
                port = consul.named("web")[0]["Port"] if consul.named("web") else 0
                return file.read().startswith(f"127.0.0.1:{port} ")
        wait_for("the servers", listed)
        agent.cli("job", "stop", "reader")
        wait_for("the logout", lambda: token not in self.proxy.logins)


class WithoutConsulBlock(unittest.TestCase):
    def test_warns_of_a_running_consul_and_serves_its_status_endpoints(self) -> None:
        consul = Consul(self)
        port, = free_ports(1)
        with Agent(f'discovery {{ consul_api = "{port}" }}', env={"CONSUL_HTTP_ADDR": consul.address}) as agent:
            wait_for("the warning", lambda: "add `consul {}`" in agent.log())
            server = f"127.0.0.1:{agent.rpc}"
            for name, expected in (("leader", server), ("peers", [server])):
                with urllib.request.urlopen(f"http://127.0.0.1:{port}/v1/status/{name}") as response:
                    self.assertEqual(json.load(response), expected)

    def test_dev_connect_uses_consul_and_the_default_interface(self) -> None:
        consul = Consul(self)
        agent = Agent(dev=True, env={"CONSUL_HTTP_ADDR": consul.address, "CONSUL_HTTP_TOKEN": consul.token})
        agent.flags = ["-dev=false", "-dev-connect", "-acl-replication-token=unused"]
        with agent:
            path = f"/v1/node/{agent.get('/v1/nodes')[0]['ID']}"
            wait_for("Consul is in use", lambda: agent.get(path)["Attributes"].get("consul.connect") == "true")
            self.assertNotEqual(agent.get(path)["Attributes"]["unique.network.ip-address"], "127.0.0.1")


if __name__ == "__main__":
    unittest.main()
