# SPDX-License-Identifier: Apache-2.0
"""Input just within a documented limit is accepted. Input just beyond it is refused, and ends no process."""
import contextlib
import os
import re
import signal
import unittest
from pathlib import Path

from drover import Agent
from limit_table import BUDGETS, JOB_LIMITS, LIMITS, NETWORK_LIMITS, OTHER_ROWS, Limit, send
from require import SOURCE

VERY_DEEP = 100_000  # overflows the stack of a parser that checks the depth too late


class Limits(unittest.TestCase):
    def check(self, limits: list[Limit]) -> None:
        """DROVER_LIMIT_ROW selects rows by their first words."""
        send.start(self.enterContext(contextlib.ExitStack()))
        drivers = send.agent.wait_processes(r"/drover-driver-(oci|raw_exec) *$", 2)
        for limit in limits:
            for name, shape in limit.shapes.items():
                if not limit.row.startswith(os.environ.get("DROVER_LIMIT_ROW", "")):
                    continue
                with self.subTest(limit.row, value=limit.stated, shape=name):
                    self.assertFalse(shape(limit.value - limit.margin)[:2000], "refused within the limit")
                    self.assertRegex(shape(limit.value + (limit.margin or 1)), limit.error)
                    send.wait(lambda: limit.logged in send.agent.log())
                    if "levels" in limit.stated:
                        self.assertRegex(shape(VERY_DEEP), limit.error)
                send.wait(lambda: True)
        self.assertEqual(send.agent.wait_processes(r"/drover-driver-(oci|raw_exec) *$", 2), drivers)
        self.assertNotIn("unexpected exception", send.agent.log())


class Jobs(Limits):
    def test_each_limit(self) -> None:
        self.check(JOB_LIMITS + BUDGETS)


class Network(Limits):
    def test_each_limit(self) -> None:
        self.check(NETWORK_LIMITS)

    def test_the_table_matches_the_manual(self) -> None:
        rows = re.findall(r"(?m)^\| (.*)\n(?!\|-)", Path(SOURCE, "docs/reference/limits.md").read_text())
        for limit in LIMITS:
            self.assertIn(limit.stated, next(row for row in rows if row.startswith(limit.row)))
        self.assertEqual([row for row in rows if not row.startswith((*(one.row for one in LIMITS), *OTHER_ROWS))], [])

    def test_the_log_file_explains_a_refusal_and_a_crash(self) -> None:
        agent = Agent()
        log = Path(agent.dir, "file.log")
        with open(agent.config, "a", encoding="utf-8") as config:
            config.write(f'log_file = "{log}"\n')
        with agent, send.connect(agent.http) as connection:
            self.assertIn("HTTP 400", send.exchange(connection, "GET\r\n\r\n"))
            self.assertEqual(agent.stop(signal.SIGABRT), -signal.SIGABRT)
            self.assertRegex(log.read_text(), r'http: refused: reason="malformed HTTP request.* from=127')
            self.assertRegex(log.read_text(), r"Z \[ERROR\] fatal error: the agent crashed with SIGABRT\n.* #0 ")


if __name__ == "__main__":
    unittest.main(verbosity=2)
