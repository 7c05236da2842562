# SPDX-License-Identifier: Apache-2.0
"""Sticky ephemeral disks."""
from pathlib import Path

from scenario import Scenario, jobspec

STICKY = """
update { max_parallel = 0 }
ephemeral_disk {
  sticky  = true
  migrate = true
}
"""
# After SIGINT or SIGTERM, the task keeps running until the test creates the file {gate}.
SCRIPT = """
trap 'until [ -e {gate} ]; do sleep 0.1; done; exit' INT TERM
echo {version} >> $NOMAD_ALLOC_DIR/data/versions
cat $NOMAD_ALLOC_DIR/data/versions
while :; do sleep 0.1; done
"""


class Disks(Scenario):
    def test_a_disk_survives_a_version_that_never_started(self) -> None:
        gate = Path(self.agent.dir, "gate")
        for version in range(3):
            self.submit(jobspec("db", SCRIPT.format(gate=gate, version=version), group=STICKY,
                                task='kill_timeout = "30s"'))
            self.wait_equal(lambda: self.agent.get("/v1/agent/self")["stats"]["client"]["num_allocations"],
                            str(version + 1))
            if version == 0:
                self.wait_log(self.wait_alloc("db"), "0\n")
        gate.touch()
        self.wait_equal(lambda: self.running("db", "JobVersion"), [2])
        path = f"/v1/client/fs/cat/{self.wait_alloc('db')}?path=alloc/data/versions"
        # Ignore a line from job version 1. On a slow machine, version 0 can exceed its kill_timeout and be killed,
        # which lets version 1 run briefly.
        self.wait_equal(lambda: self.agent.get(path).replace(b"1\n", b""), b"0\n2\n")
