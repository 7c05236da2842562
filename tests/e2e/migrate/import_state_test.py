# SPDX-License-Identifier: Apache-2.0
"""Imports a real Nomad's snapshot into the first of three servers, and compares the two APIs."""
import base64
import re
import shutil
import unittest
from pathlib import Path
from typing import Any, ClassVar, Iterator

from storage import Storage, user, volume_file
from drover import job, task, wait_for
from nomad_cluster import Member, NomadCluster

WEB = """
variable "revision" {}
job "web" {
  group "web" {
    update { min_healthy_time = "10ms" }
    scaling { max = 3 }
    network {
      port "http" {}
    }
    volume "data" {
      type   = "host"
      source = "data"
      sticky = true
    }
    service {
      provider = "nomad"
      name     = "web"
      port     = "http"
      tags     = [var.revision]
    }
    task "web" {
      driver = "raw_exec"
      identity { file = true }
      config {
        command       = "/bin/sleep"
        args          = [3600]
        oom_score_adj = 5
      }
    }
  }
}
"""
POLICY = 'namespace "team" {\nvariables {\npath "*" { capabilities = ["read"] }\n}\n}'
SECRET = "a secret: é\n\"<>"
# The path of each list, and that of its objects.
LISTS = {
    "acl/auth-methods": ["acl/auth-method/{Name}"],
    "acl/binding-rules": ["acl/binding-rule/{ID}"],
    "acl/policies": ["acl/policy/{Name}"],
    "acl/roles": ["acl/role/{ID}"],
    "acl/tokens": ["acl/token/{AccessorID}"],
    "allocations": ["allocation/{ID}"],
    "deployments": ["deployment/{ID}"],
    "evaluations": ["evaluation/{ID}"],
    "jobs": ["job/{ID}", "job/{ID}/versions", "job/{ID}/summary"],
    "namespaces": ["namespace/{Name}"],
    "nodes": ["node/{ID}"],
    "scaling/policies": ["scaling/policy/{ID}"],
    "vars?namespace=*": ["var/{Path}?namespace={Namespace}"],
    "volumes?type=csi": ["volume/csi/{ID}"],
    "volumes?type=host": ["volume/host/{ID}"],
}
SINGLES = ["job/web/scale", "job/web/submission?version=0", "job/web/submission?version=1", "node/pool/gpu",
           "operator/autopilot/configuration", "operator/scheduler/configuration", "service/web", "volumes/claims"]
# Fields that the two APIs derive or redact differently.
DERIVED = re.compile(r"""
    acl/.*\.(Hash|RulesJSON|OIDCClientSecret) | scaling/policy/.*\.ModifyIndex | \.Lock\.ID
    | Versions\.\d+\.Payload  # Nomad returns it compressed here
""", re.VERBOSE)


def read_objects(api: Member) -> dict[str, Any]:
    paths = list(SINGLES)
    for listing, patterns in LISTS.items():
        stubs = api.get(f"/v1/{listing}")
        assert stubs, f"the test creates no {listing}"
        paths += [pattern.format(**stub) for stub in stubs for pattern in patterns]
    return {**{path: api.get(f"/v1/{path}") for path in paths},
            "root keys": {key["KeyID"]: key for key in api.get("/v1/operator/keyring/keys")},
            "jwks": {key["kid"]: key for key in api.get("/.well-known/jwks.json")["keys"]}}


def leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yields the non-empty scalars of a JSON value, each with its path."""
    if isinstance(value, (dict, list)):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from leaves(item, f"{path}.{key}")
    elif value:
        yield path, value


def create_acl_objects(api: Member) -> str:
    """Returns the secret of a token that has POLICY through a role."""
    api.put("/v1/acl/policy/reader", {"Name": "reader", "Rules": POLICY})
    api.put("/v1/acl/policy/web", {"Name": "web", "Rules": 'node { policy = "read" }',
                                   "JobACL": {"Namespace": "default", "JobID": "web"}})
    role = api.put("/v1/acl/role", {"Name": "readers", "Policies": [{"Name": "reader"}]})
    api.put("/v1/acl/auth-method", {
        "Name": "sso", "Type": "OIDC", "TokenLocality": "local", "MaxTokenTTL": "1h",
        "Config": {"OIDCDiscoveryURL": api.address, "OIDCClientID": "id", "OIDCClientSecret": SECRET,
                   "AllowedRedirectURIs": [api.address], "ClaimMappings": {"a": "b"}}})
    api.put("/v1/acl/binding-rule", {"AuthMethod": "sso", "BindType": "role", "BindName": "readers"})
    token = api.put("/v1/acl/token", {"Type": "client", "Roles": [{"ID": role["ID"]}], "ExpirationTTL": "2h"})
    return str(token["SecretID"])


def create_workloads(api: Member, client: Member, storage: Storage) -> None:
    api.run_job(storage.plugin(StagePublishBaseDir=f"{client.data_dir}/client/csi/monolith/dirs"))
    api.put("/v1/volume/host/create", {"Volume": {"Name": "data", "PluginID": "mkdir"}})
    api.run_job({**job("nightly", [task()], kind="batch"), "Periodic": {"Spec": "0 0 29 2 *", "SpecType": "cron"}})
    api.run_job({**job("once", [task(args=["0"])], kind="batch"), "ParameterizedJob": {"Payload": "required"}})
    child = api.put("/v1/job/once/dispatch", {"Payload": base64.b64encode(b"\xff\0input" * 50).decode()})
    api.run_job(job("blocked", [task(Resources={"MemoryMB": 10**7})], kind="batch"))
    for revision in "ab":
        api.cli("job", "run", "-detach", "-var", f"revision={revision}", api.job_file(WEB))
        wait_for("a stable version", lambda: api.get("/v1/job/web")["Stable"])
    api.put("/v1/job/web/versions/first/tag", {"Version": 0, "Description": "the first"})
    api.put("/v1/job/web/scale", {"Target": {"Group": "web"}, "Message": "considered", "Meta": {"load": 0.5}})
    storage.wait_healthy(api, 1)
    api.cli("volume", "create", "-", stdin=volume_file("db", 'name = "db"'))
    database = user("db", "db", kind="batch")
    database["TaskGroups"][0]["Tasks"] = [
        task(driver="exec", command="/bin/busybox", args=["sleep", "3600"], Resources={"MemoryMB": 256})]
    api.run_job(database)
    api.wait_running("db", 1)
    api.wait_status(child["DispatchedJobID"], "complete")


class ImportedState(unittest.TestCase):
    maxDiff = None
    api: ClassVar[Member]
    servers: ClassVar[list[Member]]
    nomad: ClassVar[dict[str, Any]]
    drover: ClassVar[dict[str, Any]]
    secrets: ClassVar[dict[str, str]]
    runs: ClassVar[dict[str, Any]]

    @classmethod
    def setUpClass(cls) -> None:
        storage = Storage()
        cls.addClassCleanup(storage.destroy)
        cluster = NomadCluster(acl=True)
        api = cls.api = cluster.api
        api.replace_config("bootstrap_expect", f'oidc_issuer = "{api.address}"\nbootstrap_expect')
        cls.enterClassContext(cluster)
        cls.populate(cluster.clients[0], storage)
        cluster.clients[0].kill9()

        def consistent_snapshot() -> str:
            cls.nomad, snapshot = read_objects(api), cluster.snapshot()
            return snapshot if read_objects(api) == cls.nomad else ""
        source = ("-snapshot", wait_for("Nomad is idle", consistent_snapshot))
        target = ("-data-dir", f"{api.dir}/staged")
        cls.runs = {
            "offline": api.drover("migrate", "state", *source, *target, ok=False),
            "denied": api.drover("migrate", "check", *source, "-address", api.address, ok=False,
                                 token=cls.secrets["token"]),
            "check": api.drover("migrate", "check", *source, "-address", api.address, ok=False),
            "state": api.drover("migrate", "state", *source, *target, "-address", api.address)}
        cluster.stop_servers()
        shutil.copytree(target[1], api.drover_dir)  # as from a workstation to the server
        cls.start_servers(cluster.nomad)
        cls.drover = read_objects(api)
        api.cli("migrate", "release", "-force")

    @classmethod
    def populate(cls, client: Member, storage: Storage) -> None:
        api = cls.api
        api.put("/v1/namespace/team", {"Name": "team", "Meta": {"a": "b"},
                                       "Capabilities": {"DisabledTaskDrivers": ["raw_exec"]}})
        api.put("/v1/node/pools", {"Name": "gpu", "Description": "GPUs", "Meta": {"a": "b"}})
        api.put("/v1/operator/scheduler/configuration", {"SchedulerAlgorithm": "spread"})
        api.put("/v1/operator/autopilot/configuration", {
            "MaxTrailingLogs": 321, "LastContactThreshold": "10s", "ServerStabilizationTime": "100ms"})
        api.put("/v1/var/nomad/jobs/web", {"Items": {"password": SECRET}})
        token = create_acl_objects(api)
        create_workloads(api, client, storage)
        api.put("/v1/operator/keyring/rotate")  # the identities and the first variable use the old key
        api.put("/v1/var/shared?namespace=team", {"Items": {"password": SECRET}})
        lock = api.put("/v1/var/leader?lock-acquire", {"Lock": {"TTL": "1h", "LockDelay": "20s"}})
        identity = Path(client.alloc_dir(api.allocs("web")[0]["ID"]), "web/secrets/nomad_token").read_text()
        cls.secrets = {"token": token, "lock": lock["Lock"]["ID"], "identity": identity, "root": api.token,
                       "node": Path(client.data_dir, "client/secret-id").read_text(), "variable": "a secret",
                       "csi": "sesame"}

    @classmethod
    def start_servers(cls, nomad: str) -> None:
        empty = [Member(nomad, name, client=False, extra="acl { enabled = true }") for name in ("second", "third")]
        cls.servers = [cls.api, *empty]
        for server in cls.servers:
            join = f'server_join {{\nretry_join = ["127.0.0.1:{empty[0].serf}"]\nretry_interval = "100ms"\n}}'
            server.replace_config("bootstrap_expect = 1", f"bootstrap_expect = 3\n{join}")
            server.token = cls.api.token
        for server in empty:
            cls.addClassCleanup(server.destroy)
            server.start_drover()
        wait_for("the empty servers wait", lambda: all("2 of 3 servers" in server.log() for server in empty))
        cls.api.start_drover()
        wait_for("three voters", lambda: [True] * 3 == [
            server["Voter"] for server in cls.api.get("/v1/operator/raft/configuration")["Servers"]])

    def test_every_object_is_kept(self) -> None:
        self.assertEqual(sorted(self.drover), sorted(self.nomad))
        found = dict(leaves(self.drover))
        self.assertFalse([f"{path}: {value!r} became {found.get(path)!r}" for path, value in leaves(self.nomad)
                          if found.get(path) != value and not DERIVED.search(path)])

    def test_tokens_keep_their_permissions(self) -> None:
        token = self.secrets["token"]
        self.assertEqual(self.api.status("GET", "/v1/var/shared?namespace=team", token=token), 200)
        self.assertEqual(self.api.status("GET", "/v1/var/nomad/jobs/web", token=token), 403)
        self.assertEqual(len(self.api.get("/v1/vars?namespace=team", token=token)), 1)
        self.assertEqual(self.api.status("PUT", "/v1/acl/bootstrap", token=""), 400)
        self.assertEqual(self.drover["acl/auth-method/sso"]["Config"]["OIDCClientSecret"], SECRET)

    def test_identity_signed_by_nomad_is_accepted(self) -> None:
        for path, status in (("var/nomad/jobs/web", 200), ("nodes", 200), ("var/shared?namespace=team", 403)):
            self.assertEqual(self.api.status("GET", f"/v1/{path}", token=self.secrets["identity"]), status, path)

    def test_lock_is_still_held(self) -> None:
        self.assertEqual(self.api.status("PUT", "/v1/var/leader?lock-acquire", {"Lock": {"TTL": "1h"}}), 409)
        self.api.put("/v1/var/leader?lock-renew", {"Lock": {"ID": self.secrets["lock"]}})

    def test_another_leader_has_the_keys_and_continues_the_indexes(self) -> None:
        other = self.servers[1]
        wait_for("the transfer", lambda: self.api.put(
            f"/v1/operator/raft/transfer-leadership?address=127.0.0.1:{other.rpc}"))
        old = other.get("/v1/var/nomad/jobs/web")
        self.assertEqual(old["Items"], {"password": SECRET})
        new = other.put(f"/v1/var/nomad/jobs/web?cas={old['ModifyIndex']}", {"Items": {"password": "new"}})
        self.assertGreater(new["ModifyIndex"], max(v for path, v in leaves(self.nomad) if path.endswith("Index")))

    def test_evaluations_replace_nothing(self) -> None:
        def allocations() -> set[tuple[str, str]]:
            return {(alloc["ID"], alloc["DesiredStatus"]) for alloc in self.api.get("/v1/allocations")}
        self.api.cli("job", "plan", "-var", "revision=b", self.api.job_file(WEB))
        for stub in self.api.get("/v1/jobs"):
            if not (stub["Periodic"] or stub["ParameterizedJob"]):
                eval_id = self.api.put(f"/v1/job/{stub['ID']}/evaluate", {"JobID": stub["ID"]})["EvalID"]
                wait_for("the evaluation", lambda: self.api.get(f"/v1/evaluation/{eval_id}")["Status"] != "pending")
        self.assertEqual(allocations(), {(alloc["ID"], alloc["DesiredStatus"]) for path, alloc in self.nomad.items()
                                         if path.startswith("allocation/")})

    def test_volumes_are_still_in_use(self) -> None:
        claim, = self.drover["volumes/claims"]
        self.assertEqual(claim["AllocName"], "web.web[0]")
        for command in (("delete", "-type=host", claim["VolumeID"]), ("deregister", "db")):
            self.assertIn("in use", self.api.cli("volume", *command, ok=False).stderr)

    def test_sticky_claims_need_the_api(self) -> None:
        self.assertEqual(self.runs["offline"].returncode, 1)
        self.assertIn('sticky volume claims of job "web"', self.runs["offline"].stdout)
        self.assertIn("management token", self.runs["denied"].stderr)

    def test_report_counts_objects_and_prints_no_secret(self) -> None:
        self.assertRegex(self.runs["check"].stdout, r"Variables += 3\n")
        for run in self.runs.values():
            for name, secret in self.secrets.items():
                self.assertNotIn(secret, run.stdout + run.stderr, name)


if __name__ == "__main__":
    unittest.main()
