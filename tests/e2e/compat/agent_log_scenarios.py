# SPDX-License-Identifier: Apache-2.0
"""The agent's own log: syslog, `monitor` and `monitor export`."""
import json
import os
import re
import subprocess
from pathlib import Path

from drover import wait_for
from private_logs import PrivateLogs
from require import require, require_program
from scenario import NO_CONSUL, TARGET, Scenario, differs
from token_agent import TokenAgent

CONFIG = """
enable_syslog        = true
syslog_facility      = "local3"
log_include_location = true
"""
LOCATION = r"[-\w/]+\.(go|cpp):\d+"


class AgentLog(Scenario):
    def setUp(self) -> None:
        require(os.geteuid() == 0, "needs root")
        self.logs = PrivateLogs(self)
        self.agent = TokenAgent(differs(nomad=NO_CONSUL, drover="") + CONFIG, client=False, host=self.logs)
        self.addCleanup(self.agent.destroy)
        if TARGET == "nomad":
            self.agent.program = require_program("nomad")
        self.file = Path(self.agent.dir, "file.log")
        with open(self.agent.config, "a") as config:
            config.write(f'log_file = "{self.file}"\n')
        self.agent.start(ready=False)
        wait_for("a leader", lambda: self.logs.syslog() and self.agent.get("/v1/status/leader", timeout=1))

    def follow(self, *args: str) -> Path:
        """Starts a command, and returns the file that receives its output."""
        path = Path(self.agent.dir, "output")
        with open(path, "w") as output:
            process = self.enterContext(subprocess.Popen([self.agent.program, *args], stdout=output,
                                                         env=dict(self.agent.env, NOMAD_ADDR=self.agent.address)))
        self.addCleanup(process.kill)
        return path

    def test_log_reaches_syslog_monitor_and_export(self) -> None:
        notice = 19 * 8 + 5  # LOCAL3, and the severity of INFO lines
        self.assertRegex("\n".join(self.logs.syslog()), rf"(?m)^<{notice}>.* {TARGET}\[\d+\]: +{LOCATION}: \w")

        output = self.follow("monitor", "-json", "-log-include-location", "-log-level=debug", "-server-id=leader")
        line = wait_for("a request in the log", lambda: self.agent.get("/v1/regions") and re.search(
            r".*/v1/regions.*\n", output.read_text()), every=0.05)
        self.assert_has(json.loads(line[0]), **{"@level": "debug", "@message": "request complete"})
        self.assertRegex(json.loads(line[0])["@caller"], LOCATION)
        self.assertNotIn("/v1/regions", "".join(self.logs.syslog()))

        written = self.file.read_text()
        self.assertRegex(written, rf"\[INFO\]  {LOCATION}: ")
        self.assertIn(written, self.cli("monitor", "export", "-on-disk"))
        for query, status in (("", 400), ("on_disk=true&follow=true", 400), ("on_disk=true&service_name=nomad", 400),
                              ("on_disk=true&logs_since=x", 400), ("service_name=other", 422),
                              ("service_name=nomad*", 422)):
            self.logs.syslog()
            self.assertEqual(self.agent.status("GET", f"/v1/agent/monitor/export?{query}"), status, query)
        self.assertEqual(self.agent.status("GET", "/v1/agent/host"), 403)  # needs ACLs or enable_debug

    def test_export_reads_and_follows_the_journal_of_one_service(self) -> None:
        self.logs.start_journal()
        self.logs.write_journal("other", "unrelated")
        self.logs.write_journal("nomad", "earlier")
        export = "monitor", "export", "-service-name=nomad", "-logs-since=1h"
        self.wait_equal(lambda: self.logs.syslog() and re.findall(
            "unrelated|earlier", self.agent.cli(*export, ok=False).stdout), ["earlier"])
        output = self.follow(*export, "-follow")
        self.wait_equal(lambda: "earlier" in output.read_text(), True)
        self.logs.write_journal("nomad", "later")
        self.wait_equal(lambda: "later" in output.read_text(), True)
