# SPDX-License-Identifier: Apache-2.0
"""Batch, parameterized and periodic jobs."""
from scenario import Scenario, fields, jobspec

ONE_RESTART = """
restart {
  attempts = 1
  delay    = "100ms"
  mode     = "fail"
}
reschedule { attempts = 0 }
"""
SHORT_SIDECAR = """
restart {
  attempts = 1
  delay    = "100ms"
  mode     = "delay"
}
task "sidecar" {
  driver = "raw_exec"
  lifecycle {
    hook    = "poststart"
    sidecar = true
  }
  config { command = "/bin/true" }
}
"""
PARAMETERIZED = """
parameterized {
  payload       = "required"
  meta_required = ["size"]
}
"""


class Batch(Scenario):
    def test_exit_codes_restarts_and_logs(self) -> None:
        for name, code, status, runs in (("good", 0, "complete", 1), ("bad", 3, "failed", 2)):
            self.submit(jobspec(name, f"echo out; echo err >&2; exit {code}", kind="batch", group=ONE_RESTART))
            alloc = self.wait_alloc(name, status)
            state = self.agent.get(f"/v1/allocation/{alloc}")["TaskStates"]["t"]
            self.assert_has(state, State="dead", Failed=code != 0, Restarts=runs - 1)
            self.assertEqual([event["ExitCode"] for event in state["Events"] if event["Type"] == "Terminated"],
                             [code] * runs)
            self.wait_equal(lambda: self.cli("alloc", "logs", "-stdout", alloc), "out\n" * runs)
            self.wait_equal(lambda: self.cli("alloc", "logs", "-stderr", alloc), "err\n" * runs)

    def test_sidecar_restarts_after_success(self) -> None:
        self.submit(jobspec("work", "exec sleep 1000", kind="batch", group=SHORT_SIDECAR))
        path = f"/v1/allocation/{self.wait_alloc('work', 'running')}"
        self.wait_equal(lambda: self.agent.get(path)["TaskStates"]["sidecar"]["Restarts"] > 0, True)

    def test_dispatch_passes_payload_and_metadata(self) -> None:
        self.submit(jobspec("convert", "echo $NOMAD_META_size; cat local/input", kind="batch", job=PARAMETERIZED,
                            task='dispatch_payload { file = "input" }'))
        dispatch = ("job", "dispatch", "-detach")
        self.cli(*dispatch, "convert", "-", stdin="payload", code=1, error="size")
        self.cli(*dispatch, "-meta", "size=7", "convert", code=1)
        child = fields(self.cli(*dispatch, "-meta", "size=7", "convert", "-", stdin="payload"))["Dispatched Job ID"]
        self.assertRegex(child, r"^convert/dispatch-\d+-[0-9a-f]{8}$")
        self.assert_has(self.agent.get(f"/v1/job/{child}"), ParentID="convert", Dispatched=True)
        self.wait_log(self.wait_alloc(child, "complete"), "7\npayload")
        self.wait_equal(lambda: self.agent.get("/v1/job/convert/summary")["Children"],
                        {"Pending": 0, "Running": 0, "Dead": 1})

    def test_periodic_job_can_be_forced(self) -> None:
        self.submit(jobspec("report", "echo done", kind="batch", job='periodic { crons = ["0 0 1 1 * 2099"] }'))
        self.assertIn("2099-01-01T00:00:00Z", fields(self.cli("job", "status", "report"))["Next Periodic Launch"])
        self.assertEqual(self.agent.get("/v1/evaluations"), [])
        self.cli("job", "periodic", "force", "-detach", "report")
        [child] = [job["ID"] for job in self.agent.get("/v1/jobs") if job["ParentID"] == "report"]
        self.assertRegex(child, r"^report/periodic-\d+$")
        self.wait_log(self.wait_alloc(child, "complete"), "done\n")
