# SPDX-License-Identifier: Apache-2.0
"""Tests that the web UI and the CLI name what a task waits for. Takes over a minute of real time."""
import os
import shutil

from drover import BUILD
from ui_fixture import LONG_GRACE, Agent, PageTest, job, main, task, wait_for, wait_nodes

CAUSES = {"web": "nomad/jobs/web", "slow": "Waiting for the driver to start the task"}


class WaitingTasks(PageTest):
    def test_the_cause_appears_without_a_reload(self) -> None:
        type(self).agent = Agent(LONG_GRACE + 'plugin "drover-driver-mock" {}')
        self.stack.callback(self.agent.destroy)
        os.makedirs(f"{self.agent.data_dir}/plugins")
        shutil.copy(f"{BUILD}/lib/drover/test-plugins/drover-driver-mock", f"{self.agent.data_dir}/plugins")
        wait_nodes(self.agent.start(), 1)
        template = {"EmbeddedTmpl": '{{ nomadVar "nomad/jobs/web" }}', "DestPath": "local/data"}
        self.agent.run_job(job("web", [task(Templates=[template])]))
        self.agent.run_job(job("slow", [task(driver="mock_driver", Config={"start_block_for": "1h"})]))
        self.agent.run_job(job("backup", [task()], "batch")
                           | {"Periodic": {"Specs": ["* * * * * * *"], "ProhibitOverlap": True}})
        self.visit("/ui/jobs/backup").see("prohibit_overlap", "Last skipped", within=".diagnosis")
        page = self.visit("/ui/jobs/web")
        page.see("deploying", within=".head")
        wait_for("both problems", seconds=150, every=1, condition=lambda: 2 == [
            problem["Kind"] for problem in self.agent.get("/v1/problems")["Problems"]].count("task-waiting"))
        page.see(CAUSES["web"], within=".diagnosis")
        page.see("waiting", within=".head")
        self.audit("job-waiting")
        self.visit("/ui/").see("Task waiting", "Launch skipped", *CAUSES.values(), within=".attention")
        for name, cause in CAUSES.items():
            self.assertIn(cause, self.agent.cli("health").stdout)
            self.assertIn(cause, self.agent.cli("job", "status", name).stdout)


if __name__ == "__main__":
    main()
