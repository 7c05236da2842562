# SPDX-License-Identifier: Apache-2.0
"""An agent with a configuration directory, for tests that change its settings between starts."""
import unittest
from pathlib import Path
from typing import Any

from drover import Failure, wait_for
from token_agent import TokenAgent


class LayeredAgent(TokenAgent):
    def __init__(self, test: unittest.TestCase, client: bool = False, **options: Any) -> None:
        super().__init__(client=client, **options)
        test.addCleanup(self.destroy)
        self.config = self.dir
        for name in [name for name in self.env if name.startswith("VAULT_")]:
            del self.env[name]

    def write(self, text: str, name: str = "more.hcl") -> None:
        """Writes a configuration file. The agent merges its files in name order; the base configuration is
        agent.hcl."""
        Path(self.dir, name).write_text(text)

    def _try_start(self) -> bool:
        self.stop()
        Path(self.log_path).write_text("")
        self.start(ready=False)
        wait_for("the agent starts or exits", lambda: self.process.poll() is not None or "agent started!" in self.log())
        return self.process.poll() is None

    def restart(self) -> str:
        """Starts or restarts the agent, and returns the log of this start."""
        if not self._try_start():
            raise Failure(f"the agent exited:\n{self.log()}")
        return str(self.log())

    def refused_start(self) -> str:
        if self._try_start() or self.process.returncode != 1:
            raise Failure(f"expected exit code 1, got {self.process.returncode}:\n{self.log()}")
        return str(self.log())
