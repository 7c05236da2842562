# SPDX-License-Identifier: Apache-2.0
"""Credential lifetimes and the request policy, on a real Vault and Consul."""
import contextlib
import json
import os
import unittest
from typing import Any

from consul import Consul
from drover import Agent, job, task, wait_for
from external_server import ExternalServer
from ports import free_ports
from template_jobs import NO_RETRY, RunningJob, recorder, template
from vault import POLICY, Vault

ROLE = {"Role": "nomad-workloads"}
LEASE = "{{ with secret `consul/creds/app` }}{{ .LeaseID }}{{ end }}"
TOKEN = "{{ with secret `auth/token/create` `ttl=%s` }}{{ .Auth.ClientToken }}{{ end }}"
SECRET_ID = "{{ with secret `auth/approle/role/app/secret-id` `ttl=%s` }}{{ .Data.secret_id }}{{ end }}"


class Credentials(unittest.TestCase):
    def start_agent(self, config: str) -> Agent:
        agent = Agent('client {\n network_interface = "lo"\n template { vault_default_lease_duration = "1s" }\n}\n'
                      + config)
        self.addCleanup(agent.destroy)
        agent.start()
        return agent

    def connect(self, vault: Vault, address: str = "", **role: object) -> Agent:
        agent = self.start_agent(f'vault {{\n enabled = true\n address = "{address or vault.address}"\n}}')
        vault.enable_jwt_auth(agent.address, **role)
        return agent

    def test_each_response_lasts_as_long_as_it_states(self) -> None:
        vault = Vault(self)
        agent = self.connect(vault)
        vault.put("/v1/sys/policies/acl/workloads", {"policy": POLICY + 'path "auth/*" { capabilities = ["update"] }'})
        vault.put("/v1/sys/auth/approle", {"type": "approle"})
        vault.put("/v1/auth/approle/role/app", {"secret_id_ttl": "24h"})
        vault.put("/v1/kv/a", {"b": "c"})
        stable = {"renewed": TOKEN % "30s", "token": TOKEN % "24h", "id": SECRET_ID % "24h",
                  "value": "{{ with secret `kv/a` }}{{ .Data.b }}{{ end }} {{ timestamp }}"}
        app = RunningJob(agent, recorder("t", *(template(text, name) for name, text in stable.items()),
                                         template(SECRET_ID % "5s", "short", ChangeMode="noop"), Vault=ROLE))
        before = {name: app.file("t", name).read_text() for name in stable}
        agent.kill9()
        short = app.file("t", "short").read_text()
        agent.start()
        wait_for("a new secret ID", lambda: app.file("t", "short").read_text() != short)
        wait_for("a renewal", lambda: app.restarts("t") or "last_renewal" in vault.lookup(before["renewed"]), every=0.5)
        self.assertEqual({name: app.file("t", name).read_text() for name in stable}, before)
        self.assertEqual(app.restarts("t"), 0)

    def test_a_new_token_restarts_once_and_keeps_certificates(self) -> None:
        vault = Vault(self)
        vault.enable_consul_secrets(Consul(self))
        vault.enable_pki()
        agent = self.connect(vault, token_period=0, token_ttl="12s", token_max_ttl="12s")
        certificate = template("{{ with pkiCert `pki/issue/web` `common_name=web` }}{{ .Cert }}{{ end }}")
        app = RunningJob(agent, recorder("leased", template(LEASE + " {{ env `VAULT_TOKEN` }}"), Vault=ROLE),
                         recorder("cert", certificate, template(LEASE, "lease", ChangeMode="noop"),
                                  Vault=dict(ROLE, ChangeMode="noop")))
        first = app.file("cert").read_text()
        lease = app.file("cert", "lease").read_text()
        wait_for("new tokens", lambda: len(app.starts("leased")) > 1 and app.file("cert", "lease").read_text() != lease)
        wait_for("the old lease has ended", lambda: lease not in vault.leases(), every=0.5)
        self.assertEqual((app.restarts("cert"), app.file("cert").read_text()), (0, first))
        words = " ".join(app.starts("leased")).split()
        self.assertCountEqual(words, set(words), "each start has its own token and lease")

    def test_leases_last_until_the_allocation_ends(self) -> None:
        vault = Vault(self)
        vault.enable_consul_secrets(Consul(self), ttl="24s")
        agent = self.connect(vault, token_period="24s")
        init = task("init", command="/bin/true", Lifecycle={"Hook": "prestart"}, Vault=ROLE,
                    Templates=[template(LEASE, DestPath="../alloc/lease")])
        secret = {"Name": "s", "Provider": "vault", "Path": "consul/creds/app"}
        app = RunningJob(agent, init, recorder("main", template("text"), Vault=ROLE, Secrets=[secret]))
        agent.kill9()
        agent.start()
        leases, accessors = vault.leases(), vault.token_accessors()
        self.assertIn(app.lines("lease")[0], leases)
        self.assertEqual((len(leases), len(accessors)), (2, 2))
        lookups = [("/v1/sys/leases/lookup", {"lease_id": lease}) for lease in leases]
        lookups += [("/v1/auth/token/lookup-accessor", {"accessor": accessor}) for accessor in accessors]
        wait_for("all are renewed", lambda: all(vault.put(*one)["data"].get("last_renewal") for one in lookups),
                 every=0.5)
        agent.delete("/v1/job/app")
        wait_for("all are revoked", lambda: not vault.leases() and not vault.token_accessors())

    def test_a_rate_limit_fails_no_start_and_replaces_no_token(self) -> None:
        vault = Vault(self)
        agent = self.connect(vault, token_period="24s")
        vault.put("/v1/sys/quotas/rate-limit/renew", {"path": "auth/token/", "rate": 1, "interval": "1h"})
        app = RunningJob(agent, *(recorder(name, template("text"), Vault=ROLE) for name in "ab"))
        tokens = [(app.dir / name / "secrets/vault_token").read_text() for name in "ab"]
        vault.update_role(token_period="1h")
        vault.put("/v1/sys/quotas/rate-limit/login", {"path": "auth/jwt-nomad/", "rate": 1, "interval": "1h"})
        agent.run_job(job("many", [task(Vault=ROLE)], count=3, **NO_RETRY))
        wait_for("a limited login", lambda: "returned 429" in self.events(agent, "many"))
        vault.request("DELETE", "/v1/sys/quotas/rate-limit/login")
        self.assertNotIn("failed", self.events(agent, "many"))
        wait_for("a limited renewal", lambda: "renew-self" in agent.log())
        vault.request("DELETE", "/v1/sys/quotas/rate-limit/renew")
        wait_for("both renewals", lambda: all(vault.lookup(token)["ttl"] > 60 for token in tokens), every=0.5)
        agent.wait_running("many", 3)
        self.assertEqual([app.restarts(name) for name in "ab"], [0, 0])

    @staticmethod
    def events(agent: Agent, job_id: str) -> str:
        return "\n".join(event["DisplayMessage"] for alloc in agent.allocs(job_id)
                         for state in (alloc["TaskStates"] or {}).values() for event in state["Events"] or ())

    def test_a_standby_redirects_to_the_active_vault(self) -> None:
        vault = Vault(self, ha_storage=Consul(self))
        vault.put("/v1/kv/a", {"b": "c"})
        agent = self.connect(vault, vault.start_standby(self).address)
        app = RunningJob(agent, recorder("t", template("{{ with secret `kv/a` }}{{ .Data.b }}{{ end }}"), Vault=ROLE))
        self.assertEqual(app.starts("t"), ["c"])

    def test_templates_read_from_a_consul_without_a_leader(self) -> None:
        servers, serf = [ExternalServer(self, "consul") for _ in range(2)], free_ports(2)
        for server, port in zip(servers, serf):
            config: dict[str, Any] = {
                "node_name": f"consul-{port}", "server": True, "bootstrap_expect": 2, "data_dir": "data",
                "bind_addr": "127.0.0.1", "retry_join": [f"127.0.0.1:{serf[0]}"], "disable_update_check": True,
                "performance": {"raft_multiplier": 1},
                "ports": {"http": server.port, "server": free_ports(1)[0], "serf_lan": port, "serf_wan": -1, "dns": -1}}
            (server.dir / "config.json").write_text(json.dumps(config))
            server.spawn(["agent", "-config-file=config.json"], lambda: server.get("/v1/agent/self"))
        with contextlib.suppress(OSError):
            os.rmdir("/tmp/consul-test")  # Consul creates this empty directory regardless of TMPDIR
        wait_for("the key is written", lambda: servers[0].put("/v1/kv/a", b"b"))
        wait_for("the key is replicated", lambda: servers[0].get("/v1/kv/a?stale"))
        servers[1].stop()
        agent = self.start_agent(f'consul {{ address = "{servers[0].address}" }}')
        wait_for("no leader", lambda: not servers[0].get("/v1/status/leader"))
        self.assertEqual(RunningJob(agent, recorder("t", template("{{ key `a` }}"))).starts("t"), ["b"])


if __name__ == "__main__":
    unittest.main()
