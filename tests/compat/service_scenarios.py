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
