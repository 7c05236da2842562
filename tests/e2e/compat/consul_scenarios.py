# SPDX-License-Identifier: Apache-2.0
"""A real Consul: `setup consul`, the agent's flags and variables, service settings, and the tokens of tasks."""
import json
import uuid
from typing import Any

from consul import VERSION_CONSTRAINT, Consul
from fake_consul_proxy import FakeConsulProxy, Request, Response
from loopback_certificate import loopback_certificate
from ports import free_ports
from scenario import SLEEP, Scenario, differs, jobspec

KEY_TEMPLATE = """template {
  destination = "local/out"
  data        = "{{ key `color` }}"
}"""
NO_AUTO_JOIN = ["-consul-server-auto-join=false", "-consul-client-auto-join=false"]


def service_job(name: str, settings: str) -> str:
    return jobspec(name, group=f"""{VERSION_CONSTRAINT}
network {{
  port "p" {{}}
}}
service {{
  name = "{name}"
  port = "p"
  {settings}
}}""")


def with_consul(config: str, template: str) -> str:
    """Enables the Consul fingerprinter, and adds a client.template block."""
    return config.replace(",consul", "").replace("client {", f"client {{\ntemplate {{\n{template}\n}}", 1)


class ConsulOverTls(Scenario):
    def configure(self, config: str) -> str:
        port, = free_ports(1)
        cert, key = loopback_certificate(self.agent.dir)
        self.consul = Consul(self, {"ports": {"https": port}, "cert_file": cert, "key_file": key})
        self.agent.env.update(CONSUL_HTTP_SSL="true", CONSUL_CACERT=cert,
                              CONSUL_HTTP_TOKEN_FILE=self.agent.job_file(self.consul.token + "\n", "token"))
        self.agent.flags = [f"-consul-address=127.0.0.1:{port}", "-consul-auto-advertise",
                            "-consul-client-service-name=workers", *NO_AUTO_JOIN]
        return with_consul(config, "")

    def test_service_settings(self) -> None:
        check = 'check {\ntype = "tcp"\ninterval = "1s"\ntimeout = "1s"\n}'
        self.submit(service_job("invalid", 'meta { consul-key = "a" }\n' + check))
        self.submit(service_job("edge", 'kind = "mesh-gateway"\nweights { passing = 5 }'))
        self.wait_equal(lambda: len(self.consul.named("workers")), 1)
        # Nomad reports a rejected service only in its log.
        alloc = self.wait_alloc("invalid")
        self.wait_equal(lambda: "is reserved" in json.dumps(self.agent.allocs("invalid")[0]["TaskStates"]),
                        differs(nomad=False, drover=True))
        self.assertEqual("is reserved" in self.cli("alloc", "checks", alloc), differs(nomad=False, drover=True))
        self.wait_equal(lambda: [(one["Kind"], one["Weights"]) for one in self.consul.named("edge")],
                        [("mesh-gateway", {"Passing": 5, "Warning": 1})])
        self.cli("job", "run", "-detach", "-", stdin=service_job("odd", 'kind = "odd"'), code=1, error="kind")

        done = self.agent.cli("job", "run", "-detach", "-",
                              stdin=jobspec("scoped", group='consul {\npartition = "p"\nnamespace = "x"\n}'))
        # Nomad's community edition ignores the namespace silently.
        self.assertEqual('Consul namespace "x"' in done.stdout + done.stderr, differs(nomad=False, drover=True))
        self.assertIn({"LTarget": "${attr.consul.partition}", "Operand": "=", "RTarget": "p"},
                      self.agent.get("/v1/job/scoped")["TaskGroups"][0]["Constraints"])


class ConsulWithJwtMethods(FakeConsulProxy):
    """Stores JWT auth methods and their binding rules, which Consul 1.7.3 rejects."""

    def __init__(self, test: Scenario, consul: Consul) -> None:
        self.objects: dict[str, dict[str, Any]] = {"auth-method": {}, "binding-rule": {}}
        super().__init__(test, consul)

    def respond(self, request: Request) -> Response:
        kind, _, key = request.path.partition("?")[0].removeprefix("/v1/acl/").partition("/")
        stored = self.objects.get(kind.removesuffix("s"))
        if stored is None:
            return super().respond(request)
        if request.method == "GET":
            return Response(200, json.dumps(list(stored.values())).encode())
        if request.method == "DELETE":
            del stored[key]
            return Response(200, b"true")
        item = json.loads(request.body)
        if kind == "binding-rule":
            item["ID"] = str(uuid.uuid4())
        stored[item.get("ID") or item["Name"]] = item
        return Response(200, json.dumps(item).encode())


class ConsulLogins(Scenario):
    def configure(self, config: str) -> str:
        self.consul = Consul(self)
        self.proxy = ConsulWithJwtMethods(self, self.consul)
        self.agent.env.update(CONSUL_HTTP_ADDR=f"127.0.0.1:{self.proxy.port}", CONSUL_HTTP_TOKEN=self.consul.token)
        self.agent.flags = ["-dev-consul", *NO_AUTO_JOIN]
        return with_consul(config, 'block_query_wait = "42s"')

    def test_setup_and_task_token(self) -> None:
        for _ in range(2):
            self.cli("setup", "consul", "-y", f"-jwks-url={self.agent.address}/keys")
        methods, rules = self.proxy.objects.values()
        claims = ("consul_namespace", "nomad_job_id", "nomad_namespace", "nomad_service", "nomad_task")
        self.assert_has(methods["nomad-workloads"], Type="jwt", Config={
            "JWKSURL": f"{self.agent.address}/keys", "JWTSupportedAlgs": ["RS256"], "BoundAudiences": ["consul.io"],
            "ClaimMappings": {claim: claim for claim in claims}})
        self.assertEqual([(rule["Selector"], rule["BindType"], rule["BindName"]) for rule in rules.values()],
                         [('"nomad_service" in value', "service", "${value.nomad_service}"),
                          ('"nomad_service" not in value', "role", "nomad-${value.nomad_namespace}-tasks")])
        [role] = self.consul.get("/v1/acl/roles")
        self.assertEqual((role["Name"], role["Policies"][0]["Name"]), ("nomad-default-tasks", "policy-nomad-tasks"))

        self.consul.put_key("color", "blue")
        self.submit(jobspec("app", f"echo $CONSUL_TOKEN $CONSUL_HTTP_TOKEN $(cat local/out); {SLEEP}",
                            group=VERSION_CONSTRAINT, task="consul {}\n" + KEY_TEMPLATE))
        alloc = self.wait_alloc("app")
        [token] = self.proxy.logins
        self.wait_log(alloc, f"{token} {token} blue\n")
        self.wait_equal(lambda: any("wait=42" in request.path for request in self.proxy.requests), True)

        self.cli("setup", "consul", "-destroy", "-y")
        self.assertEqual((methods, rules, self.consul.get("/v1/acl/roles")), ({}, {}, []))


class ConsulAgentToken(Scenario):
    def configure(self, config: str) -> str:
        self.proxy = FakeConsulProxy(self, Consul(self))
        self.agent.flags = [f"-consul-address=127.0.0.1:{self.proxy.port}", "-consul-token", self.proxy.consul.token,
                            *NO_AUTO_JOIN]
        return with_consul(config, "use_client_consul_token = false")

    def test_templates_can_be_denied_the_agents_token(self) -> None:
        self.submit(jobspec("app", task=KEY_TEMPLATE))
        self.wait_equal(lambda: self.proxy.tokens_used("/v1/kv/color"), {""})
        self.assertEqual(self.proxy.tokens_used("/v1/agent/self"), {self.proxy.consul.token})
