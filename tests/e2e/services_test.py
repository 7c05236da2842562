# SPDX-License-Identifier: Apache-2.0
"""The lifecycle of a service: registration, failing checks, restart and deregistration, across agent crashes."""
import os
import signal
import unittest
from typing import Any

from drover import Agent, wait_for
from web_job import web_job


class Services(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent('client { network_interface = "lo" }')
        self.addCleanup(self.agent.destroy)
        self.agent.start()

    def instance(self, name: str = "web") -> Any:
        found = self.agent.get(f"/v1/service/{name}")
        return found[0] if len(found) == 1 else None

    def wait_status(self, status: str, name: str = "web") -> Any:
        return wait_for(f"{name} is {status}", lambda: (one := self.instance(name)) and one["Status"] == status and one)

    def server(self) -> Any:
        return self.agent.wait_processes(r"http\.server --bind", 1)[0]

    def test_service_lifecycle(self) -> None:
        # `job run` returns when the deployment ends, which requires the checks to pass.
        self.agent.cli("job", "run", self.agent.job_file(web_job("nomad", check_restart=True)))
        one = self.wait_status("passing")
        self.assertEqual((one["Tags"], one["Provider"]), (["in=dc1"], "nomad"))
        short = one["AllocID"][:8]
        self.assertIn(f"{one['Address']}:{one['Port']}", self.agent.cli("service", "info", "web").stdout)
        checks = self.agent.cli("alloc", "checks", short).stdout
        self.assertIn("Status of 2 Nomad Service Checks", checks)
        self.assertRegex(checks, r"(?m)^StatusCode = 200$")
        status = self.agent.cli("alloc", "status", short).stdout
        self.assertRegex(status, r"(?m)^web +\(group\) +.* +healthiness +success$")

        # An agent restart leaves the registration unchanged.
        before, index = self.server(), one["ModifyIndex"]
        self.agent.kill9()
        self.agent.start()
        wait_for("checks go on", lambda: self.agent.get(f"/v1/client/allocation/{one['AllocID']}/checks"))
        wait_for("all checks are known", lambda: "pending" not in [
            check["Status"] for check in self.agent.get(f"/v1/client/allocation/{one['AllocID']}/checks").values()])
        self.assertEqual((self.wait_status("passing")["ModifyIndex"], self.server()), (index, before))

        os.kill(before, signal.SIGSTOP)
        self.wait_status("critical")
        wait_for("another server", lambda: self.agent.find_processes(r"http\.server --bind") not in ([], [before]))
        self.wait_status("passing")

        self.agent.cli("job", "stop", "web")
        wait_for("no services", lambda: self.agent.get("/v1/services") == [])

    def test_a_canary_is_found_by_its_own_tags_until_its_promotion(self) -> None:
        job = web_job("nomad").replace("update {", "update {\n canary = 1")
        job = job.replace("tags =", 'canary_tags = ["canary"]\n tags =')
        self.agent.cli("job", "run", self.agent.job_file(job))
        old = self.wait_status("passing")
        changed = job.replace("kill_timeout =", 'env { NEW = "1" }\n kill_timeout =')
        self.agent.cli("job", "run", "-detach", self.agent.job_file(changed))
        wait_for("its deployment", lambda: self.agent.get("/v1/job/web/deployment")["JobVersion"] == 1)
        wait_for("a healthy canary",
                 lambda: self.agent.get("/v1/job/web/deployment")["TaskGroups"]["g"]["HealthyAllocs"])
        self.agent.kill9()
        self.agent.start()
        found = {tuple(one["Tags"]): one["AllocID"] == old["AllocID"] for one in self.agent.get("/v1/service/web")}
        self.assertEqual(found, {("in=dc1",): True, ("canary",): False})
        self.assertIn("requires manual promotion", self.agent.cli("job", "status", "web").stdout)
        self.agent.cli("job", "promote", "web")
        wait_for("it has the old one's place", lambda: (one := self.instance()) and one["Tags"] == ["in=dc1"])
        self.assertNotEqual(self.wait_status("passing")["AllocID"], old["AllocID"])

    def test_consul_services_use_the_native_catalog(self) -> None:
        self.agent.cli("job", "run", "-detach", self.agent.job_file(web_job("consul")))
        self.assertEqual(self.wait_status("passing")["Provider"], "consul")
        one = self.wait_status("warning", "web-script")
        self.assertEqual(one["Checks"][0]["Output"].strip(), "not so well in server")


if __name__ == "__main__":
    unittest.main()
