#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that drover refuses to start on a real Nomad's data directory, and leaves it unchanged and usable by Nomad."""
import contextlib
import os
import unittest
from pathlib import Path

from drover import DROVER, Agent, wait_for
from require import require, require_program
from scenario import NO_CONSUL, nomad_cgroups, remove_nomad_cgroups


def contents(directory: str) -> dict[Path, tuple[int, int]]:
    """The change time and size of every entry. Any write, rename or chmod updates a change time."""
    return {path: (path.lstat().st_ctime_ns, path.lstat().st_size)
            for path in (Path(directory), *Path(directory).rglob("*"))}


class NomadState(unittest.TestCase):
    def test_nomad_starts_again_after_drover_was_refused(self) -> None:
        nomad = require_program("nomad")
        self.addCleanup(remove_nomad_cgroups, nomad_cgroups())
        with contextlib.ExitStack() as stack:
            agent = stack.push(Agent(extra=NO_CONSUL + 'client { network_interface = "lo" }',
                                     env={"CHECKPOINT_DISABLE": "1"}))
            agent.program = nomad
            agent.start(ready=False)
            node = wait_for("Nomad's node", lambda: agent.get("/v1/nodes"))[0]["ID"]
            wait_for("a variable", lambda: agent.put("/v1/var/kept", {"Items": {"value": "1"}}))
            agent.stop()
            data, before = agent.data_dir, contents(agent.data_dir)

            config = Path(agent.config)
            original = config.read_text()
            elsewhere = original.replace(data, f"{agent.dir}/elsewhere")
            client_error = f"{data}/client/state.db is the state of a Nomad client"
            server_error = f"{data}/server/raft/raft.db is the state of a Nomad server"
            agent.program = DROVER
            for text, error in ((original + f'log_file = "{data}/agent.log"', client_error),
                                (original + f'client {{ state_dir = "{agent.dir}/elsewhere" }}', server_error),
                                (elsewhere + f'client {{ state_dir = "{data}/client" }}', client_error),
                                (elsewhere + f'server {{ data_dir = "{data}/server" }}', server_error)):
                config.write_text(text)
                refused = agent.cli("agent", "-config", agent.config, ok=False)
                self.assertEqual(refused.returncode, 1)
                self.assertIn(error, refused.stderr)
                self.assertEqual(contents(data), before)

            config.write_text(original)
            agent.program = nomad
            agent.start(ready=False)
            self.assertEqual(wait_for("the variable", lambda: agent.get("/v1/var/kept"))["Items"], {"value": "1"})
            self.assertEqual(agent.get("/v1/agent/self")["stats"]["client"]["node_id"], node)
            agent.stop()


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
