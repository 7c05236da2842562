# SPDX-License-Identifier: Apache-2.0
"""installed_test.py ROOT: checks that the drover package installed in the root file system ROOT can run jobs.
distributions.py starts this test."""
import sys
import unittest
import uuid
from pathlib import Path
from types import SimpleNamespace

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "support"))
from drover import Agent, job, task, wait_for  # noqa: E402


class Installed(unittest.TestCase):
    root: Path

    def run_job(self, driver: str) -> None:
        # A task that can read this marker sees the test's root file system rather than the host's.
        marker = str(uuid.uuid4())
        (self.root / "etc/test-marker").write_text(marker)
        (self.root / "etc/test-marker").chmod(0o644)
        agent = Agent(host=SimpleNamespace(address="127.0.0.1", enter=[HERE / "enter-root", self.root]))
        agent.program = "/usr/bin/drover"
        with agent:
            agent.run_job(job("read", [task("cat", driver, "/bin/cat", ["/etc/test-marker"])], kind="batch"))
            alloc = agent.wait_status("read", "complete")[0]
            log = f"/v1/client/fs/cat/{alloc['ID']}?path=alloc/logs/cat.stdout.0"
            self.assertEqual(wait_for("the task's output", lambda: agent.get(log)).decode(), marker)

    def test_a_raw_exec_job_completes(self) -> None:
        self.run_job("raw_exec")

    def test_an_exec_job_completes(self) -> None:
        self.run_job("exec")


if __name__ == "__main__":
    Installed.root = Path(sys.argv.pop(1))
    unittest.main(verbosity=2)
