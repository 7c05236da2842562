# SPDX-License-Identifier: Apache-2.0
"""An agent restart neither disturbs a task with templates nor loses a change."""
import os
import unittest
from pathlib import Path

from drover import Agent, wait_for
from template_jobs import SECOND, RunningJob, recorder, template

VALUE = "{{ with nomadVar `nomad/jobs/app` }}{{ .value }}{{ end }}"
CONSTANT = "{{ with nomadVar `nomad/jobs` }}{{ .value }}{{ end }}"
NOW = "{{ timestamp `15:04:05.000000000` }}"
WORD = " {{ env `WORD` }}"
SECRET = {"Secrets": [{"Name": "s", "Provider": "nomad", "Path": "nomad/jobs"}],
          "Env": {"WORD": "${secret.s.value}"}, "Identity": {"Env": True}}
PROGRESS = template(VALUE, "progress", ChangeMode="noop")  # shows that the task's templates have been rendered


class TemplateRecovery(unittest.TestCase):
    def setUp(self) -> None:
        self.server = Agent(client=False)
        self.addCleanup(self.server.destroy)
        self.client = Agent('client { network_interface = "lo" }', server=False,
                            servers=[f"127.0.0.1:{self.server.rpc}"])
        self.addCleanup(self.client.destroy)
        self.server.start(ready=False)
        self.put("constant", "nomad/jobs")
        self.put("one")
        self.client.start()

    def put(self, value: str, path: str = "nomad/jobs/app") -> None:
        wait_for("the variable is written", lambda: self.server.put(f"/v1/var/{path}", {"Items": {"value": value}}))

    def advance(self, app: RunningJob, value: str) -> None:
        self.put(value)
        for name in app.names:
            app.wait_text(name, value, "progress")

    def test_tasks_run_and_restart_without_servers(self) -> None:
        app = RunningJob(self.client, recorder("stays", template(VALUE + WORD, ChangeMode="noop"), **SECRET),
                         recorder("restarts", template(CONSTANT), **SECRET))
        self.server.kill9()
        self.client.kill9()
        self.client.start(ready=False)
        wait_for("the restart is accepted",
                 lambda: [self.client.put(f"/v1/client/allocation/{app.id}/restart", {"TaskName": "restarts"})])
        wait_for("the second start", lambda: len(app.starts("restarts")) == 2 or "Killing" in self.client.log())
        self.assertEqual(app.starts("restarts"), ["constant"] * 2)
        self.server.start(ready=False)
        self.put("two")
        app.wait_text("stays", "two constant")
        self.assertEqual((app.starts("stays"), app.restarts("restarts")), (["one constant"], 1))

    def check_only_new_data_restarts(self, digests: bool) -> None:
        templates = {"once": template(VALUE, Once=True), "clock": template(NOW), "edited": template("text"),
                     "mixed": template(CONSTANT + NOW), "secret": template(CONSTANT + WORD),
                     "changed": template(VALUE + WORD)}
        app = RunningJob(self.client, *(recorder(name, one, PROGRESS, **SECRET) for name, one in templates.items()))
        app.file("edited").write_text("edited")
        kept = ["once", "clock", "edited", "secret"] + ["mixed"] * digests
        before = [app.file(name).read_text() for name in kept]
        self.client.kill9()
        if not digests:
            for path in Path(self.client.data_dir, "client", "tokens").glob("*"):
                path.unlink()
        self.put("two")
        self.client.start()
        wait_for("the real change", lambda: app.starts("changed") == ["one constant", "two constant"])
        self.advance(app, "three")
        self.assertEqual([name for name in templates if app.restarts(name)], ["changed"])
        self.assertEqual([app.file(name).read_text() for name in kept], before)
        self.server.delete("/v1/job/app?purge=true")
        wait_for("the stored state is removed", lambda: not os.listdir(f"{self.client.data_dir}/client/tokens"))

    def test_only_new_data_restarts_a_task(self) -> None:
        self.check_only_new_data_restarts(digests=True)

    def test_an_upgrade_from_an_agent_without_digests_restarts_nothing(self) -> None:
        self.check_only_new_data_restarts(digests=False)

    def test_pending_signals_and_scripts_survive(self) -> None:
        script = {"Command": "/bin/sh", "Args": ["-c", "echo ran >> $NOMAD_ALLOC_DIR/script"], "Timeout": 60 * SECOND}
        app = RunningJob(self.client, recorder(
            "t", template(VALUE, ChangeMode="signal", ChangeSignal="SIGHUP", Splay=4 * SECOND),
            template(VALUE, "other", ChangeMode="script", ChangeScript=script, Splay=4 * SECOND)))
        self.put("two")
        app.wait_text("t", "two")
        app.wait_text("t", "two", "other")
        self.client.kill9()
        self.client.start()
        wait_for("the signal and the script", lambda: app.lines("t.signals") and app.lines("script"))
        self.assertEqual(app.starts("t"), ["one"])

    def test_a_crash_right_after_the_write_loses_nothing(self) -> None:
        app = RunningJob(self.client, recorder("t", template(VALUE, ChangeMode="signal", ChangeSignal="SIGHUP")))
        # The agent crashes after rendering "two". In the first round, the value reverts to "one" while it is down.
        for final in ("one", "two"):
            self.client.kill9()
            self.put("two")
            self.client.start(ready=False, env={"DROVER_FAILPOINT": "template_written"})
            wait_for("the crash", self.client.process.poll)
            self.put(final)
            self.client.start()
            app.wait_text("t", final)
        wait_for("the signal", lambda: app.lines("t.signals"))

    def test_a_finished_task_renders_again_when_all_tasks_restart(self) -> None:
        init = recorder("init", template(VALUE), Lifecycle={"Hook": "prestart"}, Identity={"File": True})
        init["Config"] = {"command": "/bin/true"}
        app = RunningJob(self.client, init, recorder("main", template("text")))
        self.put("two")
        self.client.cli("alloc", "restart", "-all-tasks", app.id)
        wait_for("the second start", lambda: len(app.starts("main")) == 2)
        self.assertEqual(app.file("init").read_text(), "two")


if __name__ == "__main__":
    unittest.main()
