# SPDX-License-Identifier: Apache-2.0
"""Every object reads back with what was written, and can be written again as it was read. Tools such as Terraform
rely on both. The objects are generated from docs/reference/openapi.json."""
import os
import unittest
from typing import Any

from api_samples import OMIT, SECOND, Overrides, differences, omit, sample
from drover import wait_for
from job_samples import job_samples
from oidc import SigningKey
from openapi_client import OPERATIONS
from storage import Storage
from token_agent import TokenAgent

URL = "https://127.0.0.1/"  # never requested
CAPABILITY = {"AccessMode": "single-node-writer", "AttachmentMode": "file-system"}
FIELDS: Overrides = {
    "ACLAuthMethod": {"Type": "OIDC", "TokenLocality": "global"},
    "ACLAuthMethodConfig": {"JWKSURL": URL, "OIDCDiscoveryURL": URL, "SigningAlgs": ["ES256"]},
    "ACLBindingRule": {"ID": OMIT, "AuthMethod": "name", "BindType": "role", "Selector": "staff in list.groups"},
    "ACLPolicy": {"Rules": '# A comment\nnode { policy = "read" }\n'},
    "ACLRole": omit("ID"),
    "ACLToken": {"Type": "client", **omit("AccessorID", "SecretID", "ExpirationTime")},
    "ACLTokenRoleLink": omit("ID"),
    "AdmissionPolicy": {"Scope": "submit-job", "EnforcementLevel": "advisory",
                        "Policy": 'rule "any" {\n  condition = true\n  error_message = "never"\n}\n'},
    "Constraint": {"Operand": "!="},
    "CSIMountOptions": omit("MountFlags"),  # reads redact them
    "CSIVolumeCapability": CAPABILITY,
    "HostVolumeCapability": CAPABILITY,
    "Namespace": {"Quota": "name", "FairShareWeight": 2.5, "Isolation": "privileged",
                  **omit("VaultConfiguration", "ConsulConfiguration")},
    "NamespaceNodePoolConfiguration": omit("Denied"),
    "NamespaceRuns": {"Defaults": "slurm", "DefaultPartition": "name"},
    "SharedVolume": {"Path": "/home"},
    "NodePool": {"NodeIdentityTTL": 7200 * SECOND},
    "NodePoolSchedulerConfiguration": {"SchedulerAlgorithm": "spread"},
    "OIDCClientAssertion": {"KeySource": "private_key", "KeyAlgorithm": "RS512"},
    "OIDCClientAssertionKey": {"PemKeyFile": "/key.pem", "KeyIDHeader": "kid",
                               **omit("PemKey", "PemCert", "PemCertFile")},
    "QuotaLimit": {"Guaranteed": {"CPU": 1, "Devices": [{"Name": "gpu", "Count": 1}]}, **omit("VariablesLimit")},
    "QuotaResources": {"Devices": [{"Name": "gpu", "Count": 2}], **omit("Storage", "SecretsMB", "NUMA", "NodePools")},
    "SchedulerConfiguration": {"SchedulerAlgorithm": "spread", "BatchQueueOrder": "fifo",
                               "DefaultIsolation": "privileged"},
    "Variable": {"Namespace": "default", "Path": "name", "Lock": OMIT},
    "WorkerConfig": {"num_schedulers": 1, "enabled_schedulers": ["_core", "batch", "service", "system"],
                     "server_id": OMIT},
}


def json_schema(body: Any) -> str:
    """Returns the schema name of a request or response body, or "" if it is not a JSON object."""
    schema = body.get("content", {}).get("application/json", {}).get("schema", {})
    return str(schema.get("$ref", "").rpartition("/")[2])


def resources() -> dict[str, str]:
    """Returns the schema name for each path at which GET returns the type that PUT accepts."""
    accepted = {name.split()[1]: json_schema(operation.get("requestBody", {}))
                for name, operation in OPERATIONS.items() if name.startswith("PUT ")}
    return {path: schema for path, schema in accepted.items() if schema and f"GET {path}" in OPERATIONS
            and json_schema(OPERATIONS[f"GET {path}"]["responses"]["200"]) == schema}


class RoundTrips(unittest.TestCase):
    maxDiff = None
    agent: TokenAgent

    @classmethod
    def setUpClass(cls) -> None:
        agent = cls.agent = TokenAgent("acl { enabled = true }")
        cls.addClassCleanup(agent.destroy)
        agent.start(ready=False)
        agent.token = wait_for("the ACL bootstrap", lambda: agent.put("/v1/acl/bootstrap"))["SecretID"]
        agent.wait_ready()
        wait_for("the feature level", lambda: "raised the feature level" in agent.log())

    def assert_reads(self, path: str, written: Any) -> Any:
        read = self.agent.get(path)
        self.assertEqual(list(differences(written, read)), [])
        return read

    def test_resources(self) -> None:
        ca = SigningKey().certificate()
        config = FIELDS["ACLAuthMethodConfig"] | {"JWKSCACert": ca, "DiscoveryCaPem": [ca]}
        fields = FIELDS | {"ACLAuthMethodConfig": config}
        dependent = ("ACLToken", "Namespace")  # they refer to objects that come later in the document
        found = resources()
        self.assertLess(set(dependent), set(found.values()))
        for pattern, schema in sorted(found.items(), key=lambda item: item[1] in dependent):
            with self.subTest(pattern):
                written = sample(schema, fields)
                if pattern.endswith("_id}"):  # servers generate the ID
                    collection = pattern.rpartition("/")[0]
                    created = self.agent.put(collection, written)
                    path = f"{collection}/{created.get('ID') or created['AccessorID']}"
                else:
                    path = pattern.format(name="name", path="name")
                    self.agent.put(path, written)
                self.agent.put(path, self.assert_reads(path, written))
                self.assert_reads(path, written)

    def test_scheduler_configuration(self) -> None:
        path = "/v1/operator/scheduler/configuration"
        self.addCleanup(self.agent.put, path, self.agent.get(path)["SchedulerConfig"])
        self.agent.put(path, written := sample("SchedulerConfiguration", FIELDS))
        self.assert_reads(path, {"SchedulerConfig": written})

    def test_node_metadata(self) -> None:
        self.agent.put("/v1/client/metadata", written := sample("NodeMetaRequest", FIELDS, NodeID=OMIT))
        self.assert_reads("/v1/client/metadata", written)

    def test_jobs(self) -> None:
        for job in job_samples():
            with self.subTest(job["ID"]):
                path = f"/v1/job/{job['ID']}"
                source = sample("JobSubmission", {}, Format="hcl2")
                self.agent.put(path, {"Job": job, "Submission": source})
                self.assert_reads(path + "/submission?version=0", source)
                for again in (job, self.assert_reads(path, job)):
                    diff = self.agent.put(path + "/plan", {"Job": again, "Diff": True})["Diff"]
                    self.assertEqual(diff["Type"], "None", diff)
                    self.agent.put(path, {"Job": again})
                    self.assert_reads(path, job | {"Version": 0})

    def test_host_volumes(self) -> None:
        os.mkdir(existing := os.path.join(self.agent.dir, "existing"))
        node = self.agent.get("/v1/nodes")[0]["ID"]
        actions: Overrides = {
            "create": {"PluginID": "mkdir", "Parameters": {"mode": "0750"}, **omit("HostPath", "CapacityBytes")},
            "register": {"PluginID": OMIT, "HostPath": existing},
        }
        for action, fields in actions.items():
            with self.subTest(action):
                volume = sample("HostVolume", FIELDS, ID=OMIT, Name=action, Namespace="default", NodePool="default",
                                NodeID=node, **fields)
                created = self.agent.put(f"/v1/volume/host/{action}", {"Volume": volume})["Volume"]
                path = f"/v1/volume/host/{created['ID']}"
                wait_for("a ready volume", lambda: self.agent.get(path)["State"] == "ready")
                self.agent.put(f"/v1/volume/host/{action}", {"Volume": self.assert_reads(path, volume)})
                self.assert_reads(path, volume)

    def test_csi_volumes(self) -> None:
        storage = Storage()
        self.addClassCleanup(storage.destroy)
        storage.run(self.agent)
        volume = sample("CSIVolume", FIELDS, Namespace="default", PluginID="dirs", Parameters={"kind": "fast"},
                        **omit("ExternalID", "Context", "CloneID", "SnapshotID", "Secrets"))
        path, secrets = "/v1/volume/csi/id", {"Secrets": {"key": "sesame"}}  # reads redact the secrets
        self.agent.put(path + "/create", {"Volumes": [volume | secrets]})
        created = self.assert_reads(path, volume)
        self.agent.delete(path)
        self.agent.put(path, {"Volumes": [created | secrets]})
        self.assert_reads(path, volume | {key: created[key] for key in ("ExternalID", "Context")})


if __name__ == "__main__":
    unittest.main()
