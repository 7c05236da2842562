# SPDX-License-Identifier: Apache-2.0
"""Checks docs/reference/openapi.json against a real agent. Each test must call every operation of one tag."""
import base64
import contextlib
import http.client
import json
import os
import shutil
import unittest
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jsonschema  # type: ignore[import-untyped]

from api_samples import DOCUMENT
from drover import BUILD, job, task, wait_for
from enrollment import new_ca, new_machine
from image_builder import Image, file
from oidc import Provider
from openapi_client import OPERATIONS, OpenApiClient, schema_errors
from require import require
from storage import Storage
from token_agent import TokenAgent

OPENAPI_SCHEMA = Path("/usr/share/openapi-specification/schemas/v3.0/schema.json")
# Operations that no test calls, because they succeed only with a second, a failed or an imported agent.
NOT_CALLED = {
    "DELETE /v1/operator/raft/peer",
    "DELETE /v1/volume/csi/{volume_id}/detach",
    "GET /v1/client/allocation/{alloc_id}/snapshot",
    "PUT /v1/cluster/federation",
    "PUT /v1/deployment/unblock/{deployment_id}",
    "PUT /v1/operator/migration/return",
}
SECOND = 10**9
CONFIG = f"""
plugin "mock" {{ config {{ group {{ name = "x1", ids = ["d0"] }} }} }}
acl {{ enabled = true }}
telemetry {{ prometheus_metrics = true }}
server {{
  oidc_issuer = "https://drover.example"
  encrypt     = "{base64.b64encode(bytes(32)).decode()}"
}}
"""


def web_job(version: str = "1", **group: Any) -> Any:
    main = task(command="/bin/sh", args=["-c", f"echo {version}; exec sleep 3600"],
                Actions=[{"Name": "hello", "Command": "/bin/true"}])
    check = {"Type": "tcp", "Interval": SECOND, "Timeout": SECOND}
    service = {"Name": "web", "Provider": "nomad", "PortLabel": "http", "Checks": [check]}
    return job("web", [main], Networks=[{"DynamicPorts": [{"Label": "http"}]}], Services=[service],
               Scaling={"Max": 3}, **{"Update": {"HealthCheck": "manual"}, **group})


class Document(unittest.TestCase):
    def test_is_valid_openapi(self) -> None:
        require(OPENAPI_SCHEMA.exists(), "openapi-specification is not installed (run tools/setup tests)")
        jsonschema.validate(DOCUMENT, json.loads(OPENAPI_SCHEMA.read_text()))
        self.assertEqual(len({operation["operationId"] for operation in OPERATIONS.values()}), len(OPERATIONS))

    def test_validation_rejects_mismatches(self) -> None:
        for value in (None, {"Unknown": 1}, {"Priority": "high"}, {"Update": {"Unknown": 1}}, {"Dispatched": None}):
            self.assertTrue(schema_errors(value, {"$ref": "#/components/schemas/Job"}), value)

    def test_every_tag_has_a_test(self) -> None:
        for operation in OPERATIONS.values():
            self.assertIn("test_" + operation["tags"][0].split()[0].lower(), dir(Responses))


class Responses(unittest.TestCase):
    @contextlib.contextmanager
    def covering(self, tag: str) -> Iterator[OpenApiClient]:
        """Starts an agent, and checks at the end that all operations with the tag were called successfully."""
        self.agent = TokenAgent(CONFIG)
        self.addCleanup(self.agent.destroy)
        with open(self.agent.config, "a") as config:
            config.write(f'log_file = "{self.agent.log_path}"\n')
        os.makedirs(plugins := os.path.join(self.agent.data_dir, "plugins"))
        shutil.copy(os.path.join(BUILD, "lib/drover/test-plugins/drover-device-mock"), plugins)
        self.agent.env.update(LD_LIBRARY_PATH=os.path.join(BUILD, "lib/drover/fake-nvml"),
                              DROVER_FAKE_GPUS=self.agent.job_file("gpu uuid=GPU-0 name=T4 mib=15360\n", "gpus"))
        self.agent.start(ready=False)
        client = OpenApiClient(self.agent)
        self.call, self.ids = client.call, client.ids
        wait_for("a healthy agent", lambda: self.agent.get("/v1/agent/health"))
        self.agent.token = self.call("PUT /v1/acl/bootstrap")["SecretID"]
        self.agent.wait_ready()
        self.ids["node_id"] = self.agent.get("/v1/nodes")[0]["ID"]
        yield client
        expected = {name for name, operation in OPERATIONS.items() if tag in operation["tags"]}
        self.assertTrue(expected)
        self.assertEqual(expected - client.succeeded - NOT_CALLED, set(), "operations that were not called")

    def get(self, prefix: str, *suffixes: str) -> None:
        for suffix in suffixes:
            self.call(f"GET {prefix}{suffix}")

    def wait(self, path: str, condition: Any = bool) -> None:
        wait_for(path, lambda: condition(self.agent.get(path.format(**self.ids))))

    def run_web(self, spec: Any = None) -> None:
        self.agent.put("/v1/jobs", {"Job": spec or web_job(), "Submission": {"Source": "{}", "Format": "json"}})
        alloc, = self.agent.wait_running("web", 1)
        self.ids.update(job_id="web", alloc_id=alloc["ID"], eval_id=alloc["EvalID"],
                        deployment_id=self.agent.get("/v1/job/web/deployment")["ID"])

    def test_jobs(self) -> None:
        with self.covering("Jobs"):
            self.run_web()
            self.call("GET /v1/job/{job_id}/action?action=hello&task=t&allocID={alloc_id}", status=101)
            for example in (Path(__file__).resolve().parents[2] / "examples").glob("*.nomad.hcl"):
                self.call("PUT /v1/jobs/parse", {"JobHCL": example.read_text()})
            self.call("PUT /v1/validate/job", {"Job": web_job()})
            self.call("PUT /v1/runs/node-sizes", {"Job": web_job()})
            self.call("PUT /v1/job/{job_id}/plan", {"Job": web_job("2"), "Diff": True})
            self.call("PUT /v1/job/{job_id}/scale", {"Target": {"Group": "g"}, "Message": "only an event"})
            self.call("PUT /v1/job/{job_id}", {"Job": web_job("2")})
            self.ids.update(tag="good", policy_id=self.call("GET /v1/scaling/policies")[0]["ID"])
            self.call("PUT /v1/job/{job_id}/versions/{tag}/tag")
            self.get("/v1/", "jobs?health=true", "jobs/statuses", "queue", "scaling/policy/{policy_id}")
            self.get("/v1/job/{job_id}", "", "/summary", "/allocations", "/evaluations", "/deployments", "/deployment",
                     "/versions?diffs=true", "/submission?version=0", "/actions", "/scale")
            self.call("PUT /v1/jobs/statuses", {"Jobs": [{"ID": "web"}]})
            self.call("DELETE /v1/job/{job_id}/versions/{tag}/tag")
            self.call("PUT /v1/job/{job_id}/evaluate")
            self.call("PUT /v1/job/{job_id}/stable", {"JobID": "web", "JobVersion": 0, "Stable": True})
            self.call("PUT /v1/job/{job_id}/revert", {"JobID": "web", "JobVersion": 0})
            self.call("DELETE /v1/job/{job_id}")

            self.ids["job_id"] = "parameterized"
            self.call("GET /v1/job/{job_id}", status=404)
            self.call("PUT /v1/jobs", {"Job": job("parameterized", [task()], "batch", 0) | {"ParameterizedJob": {}}})
            self.call("PUT /v1/job/{job_id}/dispatch")
            self.call("PUT /v1/job/{job_id}/dispatch/payload", b"payload")
            self.call("DELETE /v1/jobs/children?parent=parameterized")
            self.ids["job_id"] = "run"
            self.call("PUT /v1/jobs", {"Job": job("run", [task()], "batch")})
            self.call("PUT /v1/run/{job_id}", {"Action": "hold"})
            self.get("/v1/run", "s?mine=false&per_page=10", "/{job_id}", "/{job_id}?brief=true")
            self.ids["job_id"] = "periodic"
            self.agent.run_job(job("periodic", [task()], "batch", 0) | {"Periodic": {"Specs": ["@yearly"]}})
            self.call("PUT /v1/job/{job_id}/periodic/force")
            self.call("GET /v1/job/{job_id}/periodic/next")
            self.assertIsNone(self.call("GET /v1/job/{job_id}/deployment"))

    def test_deployments(self) -> None:
        with self.covering("Deployments and evaluations"):
            self.run_web()
            self.get("/v1/deployment", "s", "/{deployment_id}", "/allocations/{deployment_id}")
            self.get("/v1/evaluation", "s", "s/count", "/{eval_id}?related=true", "/{eval_id}/allocations")
            first = {"DeploymentID": self.ids["deployment_id"]}
            self.call("PUT /v1/deployment/pause/{deployment_id}", {**first, "Pause": True})
            self.call("PUT /v1/deployment/fail/{deployment_id}")

            self.agent.run_job(web_job("2", Update={"HealthCheck": "manual", "Canary": 1}))
            canaries = [alloc["ID"] for alloc in self.agent.wait_running("web", 2) if alloc["JobVersion"] == 1]
            self.ids["deployment_id"] = self.agent.get("/v1/job/web/deployment")["ID"]
            second = {"DeploymentID": self.ids["deployment_id"]}
            self.call("PUT /v1/deployment/allocation-health/{deployment_id}",
                      {**second, "HealthyAllocationIDs": canaries})
            self.call("PUT /v1/deployment/promote/{deployment_id}", {**second, "All": True})
            self.agent.put("/v1/operator/scheduler/configuration", {"PauseEvalBroker": True})
            self.call("DELETE /v1/evaluations", {"Filter": 'JobID == "none"'})

    def test_allocations(self) -> None:
        local = "/v1/client/allocation/{alloc_id}"
        log = "/{alloc_id}?path=alloc/logs/t.stdout.0"
        with self.covering("Allocations"):
            self.run_web()
            self.wait("/v1/client/fs/cat" + log)
            self.wait(local + "/checks")
            self.get("/v1/allocation", "s?resources=true", "/{alloc_id}", "/{alloc_id}/checks")
            self.get(local, "/stats", "/stats/stream", "/checks", "/pause?task=t")
            self.get("/v1/client/fs/", "ls/{alloc_id}", "stat" + log, "cat" + log, f"readat{log}&offset=0",
                     "stream" + log)
            self.get("/v1/client/fs/logs/{alloc_id}?task=t&type=stdout", "", "&plain=true")
            for target in ("exec?task=t&command=%5B%22true%22%5D", "port-forward?port=http", "upload?path=alloc/new"):
                self.call(f"GET {local}/{target}", status=101)
            self.call(f"PUT {local}/signal", {"Signal": "SIGCONT"})
            for method in ("PUT", "GET"):
                self.call(method + " /v1/allocation/{alloc_id}/restart-turn")
            self.call(f"PUT {local}/restart")
            self.call(f"PUT {local}/pause", {"Task": "t", "ScheduleState": "run"})
            for method in ("PUT", "GET"):
                self.ids["alloc_id"] = self.agent.wait_running("web", 1)[0]["ID"]
                self.call("PUT /v1/allocation/{alloc_id}/stop")
                self.wait("/v1/allocation/{alloc_id}", lambda alloc: alloc["ClientStatus"] == "complete")
                self.call(f"{method} {local}/gc")

    def test_enrollment(self) -> None:
        with self.covering("Enrollment and the cluster CA"):
            wait_for("the feature level", lambda: "raised the feature level" in self.agent.log())
            self.call("PUT /v1/cluster/ca", new_ca())
            self.call("PUT /v1/cluster/ca/rotate", {"CertificateTTL": "1h"})
            token, machine = self.call("PUT /v1/cluster/tokens", {"Role": "server"}), new_machine()
            self.call("PUT /v1/cluster/enroll", {**machine, "Token": token["Token"]})
            self.get("/v1/cluster/", "ca", "tokens", "machines")
            self.ids.update(token_id=token["Info"]["ID"], machine_id=machine["NodeID"])
            self.call("DELETE /v1/cluster/token/{token_id}")
            self.call("DELETE /v1/cluster/machine/{machine_id}")
            self.call("PUT /v1/cluster/federation/admit", {
                "Token": self.call("PUT /v1/cluster/tokens", {"Role": "region"})["Token"],
                "Joining": {"Name": "east", "ClusterID": "1", "TrustBundle": new_ca()["Certificate"]}})
            self.ids["region_name"] = "east"
            self.call("DELETE /v1/cluster/region/{region_name}")

    def test_nodes(self) -> None:
        with self.covering("Nodes and node pools"):
            self.run_web()
            self.ids["name"] = "default"
            self.wait("/v1/client/identity")
            self.wait("/v1/node/{node_id}/devices")
            self.get("/v1/", "nodes?resources=true&os=true", "node/{node_id}", "node/{node_id}/allocations",
                     "node/{node_id}/devices", "client/stats", "client/identity", "client/gc", "plugins",
                     "plugins/versions", "node/{node_id}/drain-plan")
            self.call("PUT /v1/client/metadata", {"Meta": {"rack": "r1", "connect.log_level": None}})
            self.call("GET /v1/client/metadata")
            wait_for("the GPU", lambda: "GPU-0" in str(self.agent.get(f"/v1/node/{self.ids['node_id']}/devices")))
            self.call("PUT /v1/client/device/clear", {"DeviceID": "GPU-0"})
            self.agent.cli("node", "gpus", "release")
            self.call("PUT /v1/client/gpus/release")
            self.call("PUT /v1/client/gpus/return")
            Path(archive := f"{self.agent.dir}/a.tar").write_bytes(Image([]).extend(file("a")).archive("a:1"))
            self.agent.cli("image", "import", archive)
            self.call("GET /v1/client/images")
            self.call("DELETE /v1/client/images?image=a:1")
            for target in ("import", "pull?image=invalid@digest"):
                self.call(f"GET /v1/client/images/{target}", status=101)
            self.get("/v1/node/pool", "s", "/{name}", "/{name}/nodes", "/{name}/jobs")
            self.ids["name"] = "gpu"
            self.call("PUT /v1/node/pools", {"Name": "gpu"})
            self.call("PUT /v1/node/pool/{name}", {"Name": "gpu"})
            self.call("DELETE /v1/node/pool/{name}")
            self.ids["name"] = "raw_exec"
            for action in ("identity/renew", "gc", "plugin/{name}/restart"):
                self.call(f"PUT /v1/client/{action}")
            self.call("PUT /v1/node/{node_id}/evaluate")
            self.call("PUT /v1/node/{node_id}/eligibility", {"Eligibility": "ineligible"})
            self.call("PUT /v1/node/{node_id}/drain", {"DrainSpec": {"Deadline": 3600 * SECOND}})
            self.call("GET /v1/node/{node_id}")
            self.call("PUT /v1/node/{node_id}/purge")

    def test_services(self) -> None:
        with self.covering("Services"):
            self.run_web()
            self.ids["name"] = "web"
            self.wait("/v1/service/web")
            self.get("/v1/", "services", "job/{job_id}/services", "allocation/{alloc_id}/services")
            self.ids["instance_id"] = self.call("GET /v1/service/{name}?choose=1%7Ckey")[0]["ID"]
            self.call("DELETE /v1/service/{name}/{instance_id}")

    def test_variables(self) -> None:
        with self.covering("Variables"):
            self.ids["path"] = "app/db"
            variable = {"Items": {"user": "app"}}
            self.call("PUT /v1/var/{path}", variable)
            self.call("PUT /v1/var/{path}?cas=1", variable, status=409)
            self.call("DELETE /v1/var/{path}?cas=1", status=409)
            self.call("DELETE /v1/var/{path}", status=204)
            self.call("PUT /v1/var/{path}?lock-acquire=true", {**variable, "Lock": {"TTL": "1h"}})
            self.get("/v1/var", "s", "/{path}")

    def test_volumes(self) -> None:
        storage = Storage()
        self.addCleanup(storage.destroy)
        with self.covering("Volumes"):
            self.call_host_volumes()
            storage.run(self.agent)
            self.call_csi_volumes()

    def call_host_volumes(self) -> None:
        self.ids["volume_id"] = self.call("PUT /v1/volume/host/create", {
            "Volume": {"Name": "data", "PluginID": "mkdir"}})["Volume"]["ID"]
        self.wait("/v1/volume/host/{volume_id}", lambda volume: volume["State"] == "ready")
        self.run_web(web_job(Volumes={"v": {"Type": "host", "Source": "data", "Sticky": True}}))
        self.get("/v1/volume", "s?type=host", "/host/{volume_id}")
        self.ids["claim_id"] = self.call("GET /v1/volumes/claims")[0]["ID"]
        self.call("DELETE /v1/volumes/claim/{claim_id}")
        os.mkdir(path := os.path.join(self.agent.dir, "existing"))
        self.ids["volume_id"] = self.call("PUT /v1/volume/host/register", {
            "Volume": {"Name": "existing", "NodeID": self.ids["node_id"], "HostPath": path}})["Volume"]["ID"]
        self.wait("/v1/volume/host/{volume_id}", lambda volume: volume["State"] == "ready")
        self.call("PUT /v1/client/volume/accept", {"Volume": self.ids["volume_id"]})
        self.call("DELETE /v1/volume/host/{volume_id}")

    def call_csi_volumes(self) -> None:
        self.ids.update(volume_id="db", plugin_id="dirs")
        secrets = {"X-Nomad-CSI-Secrets": "key=sesame"}
        volume = {"ID": "db", "Name": "db", "PluginID": "dirs", "Secrets": {"key": "sesame"},
                  "Parameters": {"kind": "fast"},
                  "RequestedCapabilities": [{"AccessMode": "single-node-writer", "AttachmentMode": "file-system"}]}
        created, = self.call("PUT /v1/volume/csi/{volume_id}/create", {"Volumes": [volume]})["Volumes"]
        self.get("/v1/", "volumes?type=csi", "volume/csi/{volume_id}", "volumes/external?plugin_id=dirs",
                 "plugins?type=csi", "plugin/csi/{plugin_id}")
        snapshot, = self.call("PUT /v1/volumes/snapshot", {
            "Snapshots": [{"SourceVolumeID": "db", "PluginID": "dirs", "Name": "first"}]})["Snapshots"]
        self.call("GET /v1/volumes/snapshot?plugin_id=dirs", headers=secrets)
        self.call(f"DELETE /v1/volumes/snapshot?plugin_id=dirs&snapshot_id={snapshot['ID']}", headers=secrets)
        for register in ("PUT /v1/volumes", "PUT /v1/volume/csi/{volume_id}"):
            self.call("DELETE /v1/volume/csi/{volume_id}")
            self.call(register, {"Volumes": [{**volume, "ExternalID": created["ExternalID"]}]})
        self.call("DELETE /v1/volume/csi/{volume_id}/delete")

    def test_admission(self) -> None:
        with self.covering("Admission policies"):
            self.ids["name"] = "any"
            rules = 'rule "any" {\n condition = true\n error_message = "never"\n}'
            self.call("PUT /v1/sentinel/policy/{name}",
                      {"Name": "any", "EnforcementLevel": "advisory", "Policy": rules})
            self.get("/v1/sentinel", "/policies", "/policy/{name}")
            self.call("DELETE /v1/sentinel/policy/{name}")

    def test_namespaces(self) -> None:
        with self.covering("Namespaces and quotas"):
            self.ids["name"] = "team"
            limit = {"Region": "global", "RegionLimit": {"CPU": 100}}
            for path in ("quota", "quota/{name}"):
                self.call(f"PUT /v1/{path}", {"Name": "team", "Limits": [limit]})
            for path in ("namespace", "namespaces", "namespace/{name}"):
                self.call(f"PUT /v1/{path}", {"Name": "team", "Quota": "team"})
            self.call("PUT /v1/jobs", {"Job": job("refused", [task()], "batch", 0) | {"ParameterizedJob": {}}})
            self.call("PUT /v1/namespaces/check", {"Name": "default", "Isolation": "baseline"})
            self.get("/v1/namespace", "s", "/{name}")
            self.get("/v1/quota", "s", "/{name}", "-usages", "/usage/{name}")
            self.get("/v1/usage", "?namespace=*&by=job&period=hour")
            self.call("DELETE /v1/namespace/{name}")
            self.call("DELETE /v1/quota/{name}")

    def test_acls(self) -> None:
        with self.covering("ACLs and login"):
            self.ids["name"] = "staff"
            self.call("PUT /v1/acl/policy/{name}", {"Name": "staff", "Rules": 'namespace "*" { policy = "read" }'})
            role = self.call("PUT /v1/acl/role", {"Name": "staff", "Policies": [{"Name": "staff"}]})
            token = self.call("PUT /v1/acl/token", {"Type": "client", "Roles": [{"ID": role["ID"]}]})
            self.ids.update(role_id=role["ID"], accessor_id=token["AccessorID"])
            self.call("PUT /v1/acl/role/{role_id}", role)
            self.call("PUT /v1/acl/token/{accessor_id}", token)
            secret = self.call("PUT /v1/acl/token/onetime")["OneTimeToken"]["OneTimeSecretID"]
            self.call("PUT /v1/acl/token/onetime/exchange", {"OneTimeSecretID": secret})
            self.call("PUT /v1/acl/identity/client-introduction-token", {"TTL": "1m"})
            with contextlib.closing(Provider()) as provider:
                self.call_logins(provider)
            self.get("/.well-known/", "jwks.json", "openid-configuration")
            self.call("GET /v1/acl/capabilities")
            self.get("/v1/acl/", "policies", "policy/self", "tokens", "token/self", "roles", "role/name/{name}",
                     "auth-methods", "binding-rules")
            for path in ("binding-rule/{rule_id}", "auth-method/{name}", "token/{accessor_id}", "role/{role_id}",
                         "policy/{name}"):
                self.call(f"GET /v1/acl/{path}")
                self.call(f"DELETE /v1/acl/{path}")

    def call_logins(self, provider: Provider) -> None:
        callback = provider.url + "/callback"
        config = {"OIDCDiscoveryURL": provider.url, "BoundAudiences": [provider.CLIENT]}
        method = {"Name": "staff", "Type": "JWT", "TokenLocality": "local", "MaxTokenTTL": "1h", "Config": config}
        self.call("PUT /v1/acl/auth-method", method)
        rule = self.call("PUT /v1/acl/binding-rule", {"AuthMethod": "staff", "BindType": "role", "BindName": "staff"})
        self.ids["rule_id"] = rule["ID"]
        self.call("PUT /v1/acl/binding-rule/{rule_id}", rule)
        self.call("PUT /v1/acl/login", {"AuthMethodName": "staff", "LoginToken": provider.token(sub="ann")})

        config.update(OIDCClientID=provider.CLIENT, OIDCClientSecret=provider.SECRET, AllowedRedirectURIs=[callback])
        self.call("PUT /v1/acl/auth-method/{name}", {**method, "Type": "OIDC"})
        provider.people = {"sub": "ann"}
        login = {"AuthMethodName": "staff", "RedirectURI": callback, "ClientNonce": "nonce"}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", provider.port)) as browser:
            browser.request("GET", self.call("PUT /v1/acl/oidc/auth-url", login)["AuthURL"])
            redirect = dict(urllib.parse.parse_qsl(browser.getresponse().headers["Location"].partition("?")[2]))
        self.call("PUT /v1/acl/oidc/complete-auth", {**login, "State": redirect["state"], "Code": redirect["code"]})

    def test_agent(self) -> None:
        with self.covering("Agent") as client:
            # A reload writes to the agent's log, which gives the otherwise idle /v1/agent/monitor stream data to send.
            client.on_heartbeat = lambda: self.agent.put("/v1/agent/reload")
            self.get("/v1/agent/", "self", "health", "members", "servers", "keyring/list", "monitor")
            self.get("/v1/agent/", "host", "monitor/export?on_disk=true")
            self.get("/v1/metrics", "", "?format=prometheus")
            self.ids["action"] = "install"
            self.call("PUT /v1/agent/keyring/{action}", {"Key": base64.b64encode(bytes(range(32))).decode()})
            self.get("/v1/agent/schedulers", "", "/config")
            self.call("PUT /v1/agent/schedulers/config", self.agent.get("/v1/agent/schedulers/config"))
            self.call(f"PUT /v1/agent/join?address=127.0.0.1:{self.agent.serf}")
            self.call(f"PUT /v1/agent/servers?address=127.0.0.1:{self.agent.rpc}")
            self.call("PUT /v1/agent/force-leave?node=gone.global")
            self.call("PUT /v1/agent/reload")
            self.call("PUT /v1/agent/shutdown")

    def test_cluster(self) -> None:
        with self.covering("Cluster status, search and events"):
            self.run_web()
            self.get("/v1/", "status/leader", "status/peers", "status/servers", "regions", "problems",
                     "utilization?gpus=true")
            self.get("/v1/", "plugins/versions")
            self.get("/v1/event/stream?index=1&topic=", "Job", "Allocation", "Evaluation", "Deployment", "Node")
            self.call("GET /v1/operator/migration")
            self.call("PUT /v1/operator/migration/release", {})
            self.call("PUT /v1/search", {"Prefix": "we", "Context": "all"})
            self.call("PUT /v1/search/fuzzy", {"Text": "we", "Context": "all"})

    def test_operator(self) -> None:
        with self.covering("Operator"):
            scheduler = self.call("GET /v1/operator/scheduler/configuration")["SchedulerConfig"]
            self.call("PUT /v1/operator/scheduler/configuration", scheduler)
            self.call("GET /v1/operator/upgrade-check/vault-workload-identity")
            self.wait("/v1/operator/autopilot/health")
            self.call("GET /v1/operator/autopilot/health")
            self.call("PUT /v1/operator/autopilot/configuration", self.call("GET /v1/operator/autopilot/configuration"))
            server, = self.call("GET /v1/operator/raft/configuration")["Servers"]
            self.call(f"PUT /v1/operator/raft/transfer-leadership?id={server['ID']}")
            self.call("GET /v1/operator/license", status=204)
            self.ids["key_id"] = self.call("GET /v1/operator/keyring/keys")[0]["KeyID"]
            self.call("PUT /v1/operator/keyring/rotate")
            self.call("DELETE /v1/operator/keyring/key/{key_id}?force=true")
            self.call("PUT /v1/system/gc")
            self.call("PUT /v1/system/reconcile/summaries")
            self.call("PUT /v1/operator/snapshot/preview", self.call("GET /v1/operator/snapshot"))
            self.call("GET /v1/operator/snapshot/status")
            self.call("PUT /v1/operator/snapshot/finish")
            self.call("PUT /v1/operator/snapshot?force=true", self.call("GET /v1/operator/snapshot"))


if __name__ == "__main__":
    unittest.main()
