# SPDX-License-Identifier: Apache-2.0
"""Native service discovery and health checks."""
import sys

from scenario import Scenario, jobspec, table

SERVICE = """
network {
  port "http" {}
}
service {
  name     = "site"
  provider = "nomad"
  port     = "http"
  tags     = ["public"]
  check {
    type     = "http"
    path     = "/"
    interval = "1s"
    timeout  = "1s"
  }
}
"""
LOOKUP = """
template {
  data        = "{{ range nomadService `site` }}{{ .Address }}:{{ .Port }}{{ end }}"
  destination = "local/upstream"
}
"""
MISSING_VARIABLE = """
template {
  data        = "{{ with nomadVar `nomad/jobs` }}{{ .key }}{{ end }}"
  destination = "local/value"
}
"""
SIBLING = """
task "sibling" {
  driver = "raw_exec"
  config {
    command = "/bin/sleep"
    args    = ["%s"]
  }
  %s
}
"""


class Services(Scenario):
    def test_registration_check_lookup_and_deregistration(self) -> None:
        self.submit(jobspec("web", f"exec {sys.executable} -m http.server -b $NOMAD_IP_http $NOMAD_PORT_http",
                            group=SERVICE))
        alloc = self.wait_alloc("web")
        [port] = self.agent.get(f"/v1/allocation/{alloc}")["AllocatedResources"]["Shared"]["Ports"]
        self.wait_equal(lambda: [(one["AllocID"], one["Port"]) for one in self.agent.get("/v1/service/site")],
                        [(alloc, port["Value"])])
        self.assertEqual(table(self.cli("service", "list")), [{"Service Name": "site", "Tags": "[public]"}])
        checks = f"/v1/client/allocation/{alloc}/checks"
        self.wait_equal(lambda: [check["Status"] for check in self.agent.get(checks).values()], ["success"])

        self.submit(jobspec("lookup", "cat local/upstream", kind="batch", task=LOOKUP))
        self.wait_log(self.wait_alloc("lookup", "complete"), f"127.0.0.1:{port['Value']}")
        self.cli("job", "stop", "-detach", "web")
        self.wait_equal(lambda: self.agent.get("/v1/service/site"), [])

    def test_a_task_finds_the_service_of_its_own_group_at_its_first_start(self) -> None:
        self.submit(jobspec("web", "cat local/upstream; exec sleep 3600", group=SERVICE,
                            task=LOOKUP.replace("destination", 'change_mode = "noop"\ndestination')))
        alloc = self.wait_alloc("web")
        [port] = self.agent.get(f"/v1/allocation/{alloc}")["AllocatedResources"]["Shared"]["Ports"]
        self.wait_log(alloc, f"127.0.0.1:{port['Value']}")

    def test_a_group_service_does_not_wait_for_the_main_tasks(self) -> None:
        siblings = {
            "prestart": SIBLING % ("3600", 'lifecycle { hook = "prestart" }'),
            "blocked": SIBLING % ("3600", MISSING_VARIABLE),
            "finished": SIBLING % ("0", ""),
        }
        for name, sibling in siblings.items():
            self.submit(jobspec(name, kind="batch", group=SERVICE + sibling))
        self.wait_equal(lambda: [(one["TaskStates"] or {}).get("sibling", {}).get("State")
                                 for one in self.agent.allocs("finished")], ["dead"])
        self.wait_equal(lambda: {one["JobID"] for one in self.agent.get("/v1/service/site")}, set(siblings))
