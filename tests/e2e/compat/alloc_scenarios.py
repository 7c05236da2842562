# SPDX-License-Identifier: Apache-2.0
"""Commands that act on a running allocation."""
from scenario import Scenario, jobspec, table


class Allocations(Scenario):
    def test_exec_and_fs(self) -> None:
        self.submit(jobspec("web"))
        alloc = self.wait_alloc("web")
        script = 'read line; echo "$line" > $NOMAD_TASK_DIR/note; echo "$NOMAD_ALLOC_NAME"; exit 7'
        self.assertEqual(self.cli("alloc", "exec", alloc[:8], "/bin/sh", "-c", script, stdin="hello\n", code=7),
                         "web.g[0]\n")
        [row] = table(self.cli("alloc", "fs", alloc, "t/local"))
        self.assert_has(row, Name="note", Size="6 B")
        self.assertEqual(self.cli("alloc", "fs", alloc, "t/local/note"), "hello\n")
        self.assertEqual(self.agent.status("GET", f"/v1/client/fs/stat/{alloc}?path=t/local/missing"), 404)

    def test_signal_restart_and_stop(self) -> None:
        self.submit(jobspec("web", "trap 'echo reload' HUP; echo start; while :; do sleep 0.2; done"))
        self.wait_deployment("web", 0)
        alloc = self.wait_alloc("web")
        self.wait_log(alloc, "start\n")
        self.cli("alloc", "signal", "-s", "SIGHUP", alloc)
        self.wait_log(alloc, "start\nreload\n")
        self.cli("alloc", "restart", alloc)
        self.wait_log(alloc, "start\nreload\nstart\n")
        self.wait_equal(lambda: self.agent.get(f"/v1/allocation/{alloc}")["TaskStates"]["t"]["Restarts"], 1)

        self.cli("alloc", "stop", "-detach", alloc)
        self.assertEqual(self.wait_alloc("web", "complete"), alloc)
        self.assert_has(self.agent.get(f"/v1/allocation/{self.wait_alloc('web')}"), PreviousAllocation=alloc)
