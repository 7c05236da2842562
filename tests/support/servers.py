# SPDX-License-Identifier: Apache-2.0
"""Helpers for multi-server tests: a server's local state, and waits for a leader and voters."""
import json
from typing import Any, Optional

from drover import Agent, ApiError, wait_for


class Server(Agent):  # type: ignore[misc]
    def __init__(self, name: str, host: Any = None, more: str = "") -> None:
        super().__init__(client=False, extra=f'name = "{name}"\nserver {{\n{more}\n}}\n', host=host)
        self.env["CONSUL_HTTP_ADDR"] = f"unix://{self.dir}/no-consul.sock"  # keeps auto-join away from a real one
        self.name = name
        self.rpc_address = f"{self.ip}:{self.rpc}"

    def expect(self, count: int, join: "list[Server]") -> None:
        """Configures the server to expect `count` servers and to join those in `join`, from its next start on."""
        with open(self.config) as file:
            text = file.read()
        addresses = ", ".join(f'"{server.ip}:{server.serf}"' for server in join)
        text = text.replace("bootstrap_expect = 1\n", f"bootstrap_expect = {count}\n  server_join {{\n"
                                                      f"    retry_join = [{addresses}]\n  }}\n")
        with open(self.config, "w") as file:
            file.write(text)

    def leader(self) -> str:
        """Returns the leader's address according to this server, or an empty string if it knows of no leader."""
        return str(self.get("/v1/status/leader") or "")

    def knows(self, job_id: str) -> bool:
        """Returns whether the job is in this server's local state."""
        return any(one["ID"] == job_id for one in self.get("/v1/jobs?stale"))

    def voters(self) -> int:
        """Counts the voters in this server's Raft configuration."""
        return str(self.cli("agent-info", ok=False).stdout).count("{Suffrage:Voter ")


def health(agent: Agent, role: str) -> tuple[int, str]:
    """The status code and message of /v1/agent/health for "server" or "client"."""
    try:
        return 200, agent.get(f"/v1/agent/health?type={role}")[role]["message"]
    except ApiError as error:
        return error.code, json.loads(error.body)[role]["message"]


def agree(servers: list[Server], but: str = "") -> Server:
    """Waits until all servers report the same leader, other than the address `but`, and returns it."""
    def named() -> Optional[Server]:
        names = {server.leader() for server in servers}
        found = [server for server in servers if names == {server.rpc_address} - {but}]
        return found[0] if found else None
    return wait_for("all name one leader", named)  # type: ignore[no-any-return]


def wait_configured(server: Server) -> None:
    """Waits until a new leader has written the initial autopilot and scheduler settings. A concurrent `set-config`
    would fail its check-and-set."""
    wait_for("the initial settings", lambda: server.get("/v1/operator/autopilot/configuration")["ModifyIndex"]
             and server.get("/v1/operator/scheduler/configuration")["SchedulerConfig"]["ModifyIndex"])


def wait_voters(servers: list[Server], count: int) -> None:
    for server in servers:
        wait_for(f"{count} voters", lambda: server.voters() == count)
