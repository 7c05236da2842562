# SPDX-License-Identifier: Apache-2.0
"""Jobs that a real Nomad stored are unchanged when they are submitted again to drover."""
import json
import threading
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any, Iterator

from api_samples import omit, sample
from drover import wait_for
from job_samples import FIELDS
from nomad_cluster import NomadCluster

ROOT = Path(__file__).resolve().parents[3]
VAULT = """vault {
  enabled = true
  address = "http://127.0.0.1:%d"
  default_identity {
    aud = ["vault.io"]
    ttl = "1h"
  }
}"""
CONSUL = """consul {
  address = "127.0.0.1:%d"
  service_identity { aud = ["consul.io"] }
  task_identity { aud = ["consul.io"] }
"""
NOMAD_REFUSES = {"durations", "empty-blocks", "everything", "services"}  # they only test the parser
# Leaves out the fields that Nomad 1.11's community edition lacks.
NOMAD_FIELDS = FIELDS | {name: FIELDS.get(name, {}) | omit(*fields) for name, fields in {
    "Job": ["ConsulNamespace", "VaultNamespace"], "RequestedDevice": ["Memory", "Otherwise"],
    "DisconnectStrategy": ["WaitUntilLost"],
    "ChangeScript": ["RunOnFirstRender"], "Service": ["PassingOnly"], "UpdateStrategy": ["TemplateDeadline"],
    "Vault": ["Namespace"]}.items()}
FILES = sorted(path for folder in ("examples", "tests/golden/nomad/job_output", "tests/e2e/migrate/jobs")
               for path in (ROOT / folder).glob("*.nomad.hcl"))
RUNNING = """job "app" {
  update { max_parallel = 0 }
  group "with" {
    consul {}
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["3600"]
      }
      identity {
        name = "short"
        aud  = ["short"]
        file = true
        ttl  = "4s"
      }
    }
  }
  group "without" {
    count = 0
    task "t" {
      driver = "external"
      template {
        data        = "text"
        destination = "local/a"
      }
      %s
    }
  }
}"""
CONSUL_IDENTITY = 'identity {\nname = "consul_default"\naud = ["consul.io"]\nttl = "1h"\n}'


def changes(diff: dict[str, Any], path: str = "") -> Iterator[str]:
    path += f"/{diff.get('Name', '')}"
    if "Old" in diff and diff["Type"] != "None":
        yield f"{path}: {diff['Old']!r} => {diff['New']!r}"
    for kind in ("Fields", "Objects", "TaskGroups", "Tasks"):
        for part in diff.get(kind) or ():
            yield from changes(part, path)


class ConfigEntries(BaseHTTPRequestHandler):
    """Accepts the gateway configuration that Nomad writes to Consul. The installed Consul is too old for it."""

    def do_GET(self) -> None:
        self.send_error(404)

    def do_PUT(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"true")


class ImportedJobs(unittest.TestCase):
    maxDiff = None

    def test_unchanged_files_plan_no_change_and_create_no_version(self) -> None:
        stub = self.enterContext(HTTPServer(("127.0.0.1", 0), ConfigEntries))
        threading.Thread(target=stub.serve_forever, daemon=True).start()
        self.addCleanup(stub.shutdown)
        cluster = NomadCluster(clients=0, config=VAULT % stub.server_port)
        api = cluster.api
        api.replace_config("consul {", CONSUL % stub.server_port)
        self.enterContext(cluster)
        jobs = {"every-field": sample("Job", NOMAD_FIELDS)}
        for path in FILES:
            if (name := path.name.split(".")[0]) not in NOMAD_REFUSES:
                jobs[name] = json.loads(api.drover("job", "run", "-output", str(path)).stdout)["Job"]
        del jobs["config"]["TaskGroups"][0]["Tasks"][0]["Config"]["large"]  # Nomad rounds it to a float
        for name, job in jobs.items():
            job.update(ID=name, Namespace="default", Region="global", NodePool="default")
            api.run_job(job)
        api.drover("migrate", "state", "-snapshot", cluster.snapshot(), "-data-dir", api.drover_dir)
        cluster.stop_servers()
        api.start_drover()
        cluster.wait_for_servers()
        api.cli("migrate", "release")

        for name, job in jobs.items():
            with self.subTest(name):
                diff = api.put(f"/v1/job/{name}/plan", {"Job": job, "Diff": True})["Diff"]
                self.assertEqual(diff["Type"], "None", "\n".join(changes(diff)))
                before = api.get(f"/v1/job/{name}")
                api.run_job(job)
                after = api.get(f"/v1/job/{name}")
                self.assertEqual(after["TaskGroups"], before["TaskGroups"])
                self.assertEqual(after["Version"], 0)

    def test_a_running_job_without_default_consul_identities(self) -> None:
        cluster = self.enterContext(NomadCluster(drivers="raw_exec"))
        api, client = cluster.api, cluster.clients[0]
        source = RUNNING % CONSUL_IDENTITY
        cluster.run(source)
        alloc_id = api.wait_running("app", 1)[0]["ID"]
        api.drover("migrate", "state", "-snapshot", cluster.snapshot(), "-data-dir", api.drover_dir)
        cluster.stop_servers()
        api.start_drover()
        cluster.wait_for_servers()
        client.stop()
        client.drover("migrate", "node", "-nomad-data-dir", client.data_dir,
                      "-config", client.config, "-config", str(client.drover_config))
        client.start_drover()

        with self.subTest("identities are renewed on hold"):
            file = Path(client.alloc_dir(alloc_id), "t/secrets/nomad_short.jwt")
            for _ in range(2):
                token = file.read_text()
                wait_for("a new identity", lambda: file.read_text() not in ("", token))
        with self.subTest("an empty consul block stays where it was written"):
            plan = api.cli("job", "plan", "-", stdin=source, ok=False)
            self.assertEqual(plan.returncode, 0, plan.stdout + plan.stderr)
            self.assertNotIn("+/-", plan.stdout)
            groups = api.get(f"/v1/allocation/{alloc_id}")["Job"]["TaskGroups"]
            self.assertTrue(groups[0]["Consul"])
        with self.subTest("removing a Consul identity is a change"):
            api.cli("migrate", "release")
            cluster.run(RUNNING % "")
            group = api.get("/v1/job/app")["TaskGroups"][1]
            self.assertFalse(group["Tasks"][0]["Identities"])
            self.assertIsNone(group["Consul"])


if __name__ == "__main__":
    unittest.main()
