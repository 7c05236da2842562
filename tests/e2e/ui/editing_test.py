# SPDX-License-Identifier: Apache-2.0
"""Changing jobs and variables in the web UI: concurrent edits, the job file, and the health that results."""
from typing import Any

from ui_fixture import PageTest, job, main, node, shell, start, task, wait_for, wait_nodes

SOURCE = """# A comment that only the file has.
job "filed" {
  group "g" {
    count = 0
    task "t" {
      driver = "raw_exec"
      config { command = "/bin/true" }
    }
  }
}
"""
# Responds to requests for job health as a leader of an older version does.
OLD_LEADER = """const real = window.fetch;
window.fetch = async (path, options) =>
    path.includes('health=true') ? new Response('unknown method', {status: 501}) : real(path, options);"""


class Editing(PageTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.agent = start(cls.stack, node("alpha", "dc1", "r1"))
        wait_nodes(cls.agent, 1)

    def register(self, name: str, priority: int) -> None:
        self.agent.run_job(dict(job(name, [task()], count=0), Priority=priority))

    def stored(self, name: str) -> Any:
        return self.agent.get(f"/v1/job/{name}")

    def test_variable_dialogs_reject_a_concurrent_change(self) -> None:
        self.agent.put("/v1/var/shared", {"Items": {"a": "first", "b": "kept"}})
        page = self.visit("/ui/variables/var/shared@default")
        page.click("Show values")
        for action in ("Edit", "Remove", "Delete"):
            page.click(action)
            page.see(action, within="dialog")
            theirs = {"a": f"written during {action}", "b": "kept"}
            self.agent.put("/v1/var/shared", {"Items": theirs})
            page.see(theirs["a"], within=".item > pre")
            page.click("", "dialog .primary")
            page.see("was modified", within="dialog")
            self.assertEqual(self.agent.get("/v1/var/shared")["Items"], theirs)
            page.click("Cancel")

    def test_scale_and_revert_reject_a_concurrent_change(self) -> None:
        self.register("raced", 60)
        for priority, tab, action, shown in ((61, "", "Scale", "Priority\n61"), (62, "/versions", "Revert", "61 → 62")):
            page = self.visit(f"/ui/jobs/raced@default{tab}")
            page.click(action)
            page.see(action, within="dialog")
            self.register("raced", priority)
            page.see(shown)
            page.click(action, "dialog button")
            page.see("was modified", within="dialog")
        self.assertEqual(self.stored("raced")["Version"], 2)

    def test_editor_asks_before_overwriting_a_concurrent_change(self) -> None:
        self.register("edited", 60)
        page = self.visit("/ui/jobs/edited@default")
        page.click("Edit")
        page.see("edited", within=".cm-content")
        self.register("edited", 61)
        page.click("Plan")
        page.see("61 → 60")
        page.click("Run", ".desk button")
        page.see("changed since you opened it", within="dialog")
        self.assertEqual(self.stored("edited")["Priority"], 61)
        page.click("Run", "dialog button")
        wait_for("the job is overwritten", lambda: self.stored("edited")["Priority"] == 60)

    def test_job_file_survives_stop_and_start(self) -> None:
        comment = SOURCE.splitlines()[0]
        self.agent.cli("job", "run", "-detach", self.agent.job_file(SOURCE))
        page = self.visit("/ui/jobs/filed@default/definition")
        page.see(comment)
        page.click("Full definition as JSON")
        page.see('"TaskGroups"')
        page.click("Stop")
        page.click("Stop", "dialog button")
        page.see("stopped", comment)
        page.click("Start")
        page.see("scaled down", within=".head")
        self.assertEqual(self.agent.get("/v1/job/filed/submission?version=2")["Source"], SOURCE)
        page.click("Edit")
        page.see(comment, within=".cm-content")

    def test_partly_failed_job_is_degraded(self) -> None:
        self.agent.run_job(job("partial", [shell('[ "$NOMAD_ALLOC_INDEX" = 0 ] && exec sleep 3600')], count=3,
                               RestartPolicy={"Attempts": 0, "Mode": "fail"}, Update={"MaxParallel": 0},
                               ReschedulePolicy={"Attempts": 0, "Unlimited": False}))
        page = self.visit("/ui/jobs")
        page.click("1 degraded")
        page.see("1 running, 2 failed", within="tbody")
        page.click("partial")
        page.see("degraded", within=".head")
        page.script(OLD_LEADER)
        page.click("Jobs", ".side a")
        page.see("1 running", within=".chips")


if __name__ == "__main__":
    main()
