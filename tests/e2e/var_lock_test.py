# SPDX-License-Identifier: Apache-2.0
"""Tests how `var lock` behaves during a server outage, both when it holds the lock and when it waits for it."""
import subprocess
import time
import unittest
from pathlib import Path

from drover import Agent, wait_for


class Contender:
    """A `var lock` whose command prints a line and runs until its input is closed."""

    def __init__(self, agent: Agent, name: str, *args: str) -> None:
        self.log = Path(agent.dir, name)
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [agent.program, "var", "lock", "-verbose", *args, "echo command started; exec cat"],
                stdin=subprocess.PIPE, stdout=log, stderr=log, env=dict(agent.env, NOMAD_ADDR=agent.address))

    def expect(self, text: str, times: int = 1) -> None:
        def printed() -> bool:
            return self.log.read_text().count(text) >= times
        wait_for(f"{self.log.name} prints {text!r}", lambda: self.process.poll() is not None or printed())
        assert printed(), f"{self.log.name} exited:\n{self.log.read_text()}"

    def finish(self) -> int:
        self.process.communicate()
        return self.process.returncode

    def close(self) -> None:
        if self.process.returncode is None:
            self.process.terminate()
            self.finish()


class VarLock(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent(client=False)
        self.addCleanup(self.agent.destroy)
        self.start_server()

    def start_server(self) -> None:
        self.agent.start(ready=False)
        wait_for("a leader", lambda: self.agent.get("/v1/status/leader"))

    def contend(self, name: str, *args: str) -> Contender:
        contender = Contender(self.agent, name, *args)
        self.addCleanup(contender.close)
        return contender

    def test_standby_takes_over_after_a_server_restart(self) -> None:
        holder = self.contend("holder", "-ttl=1h", "leader")
        holder.expect("command started")
        standby = self.contend("standby", "leader")
        standby.expect("is locked: waiting")
        self.agent.kill9()
        standby.expect("trying again", times=2)
        self.start_server()
        standby.expect("is locked: waiting", times=2)
        self.assertEqual(holder.finish(), 0)
        standby.expect("command started")
        self.assertEqual(standby.finish(), 0)

    def test_holder_retries_for_its_whole_ttl(self) -> None:
        started = time.monotonic()
        holder = self.contend("holder", "-ttl=10s", "leader")
        impatient = self.contend("impatient", "-ttl=1h", "-max-retry=0", "other")
        for each in (holder, impatient):
            each.expect("command started")
        self.agent.kill9()
        holder.expect("was lost")
        self.assertGreater(time.monotonic() - started, 13, "the TTL, counted from the first missed renewal")
        impatient.expect("was lost")
        self.assertEqual((holder.finish(), impatient.finish()), (1, 1))


if __name__ == "__main__":
    unittest.main()
