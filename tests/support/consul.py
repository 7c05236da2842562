# SPDX-License-Identifier: Apache-2.0
"""A real single-server Consul with ACLs (default deny), Connect, and state that survives a restart."""
import contextlib
import json
import os
import shutil
import unittest
import uuid
from typing import Any

from external_server import ExternalServer
from ports import free_ports

# Add this constraint to each group or task with a service. It overrides the implicit requirement of Consul 1.8 or
# later, since tools/setup installs 1.7.3.
VERSION_CONSTRAINT = """constraint {
  attribute = "${attr.consul.version}"
  operator  = "semver"
  value     = ">= 1.7.0"
}"""
READ_POLICY = "read-all"


class Consul(ExternalServer):
    def __init__(self, test: unittest.TestCase, extra_config: dict[str, Any] | None = None) -> None:
        self.token = str(uuid.uuid4())  # management token
        super().__init__(test, "consul", {"X-Consul-Token": self.token})
        server, serf, grpc = free_ports(3)
        (self.dir / "config.json").write_text(json.dumps({
            "node_name": "consul-1", "server": True, "bootstrap": True, "data_dir": "data", "bind_addr": "127.0.0.1",
            "disable_update_check": True, "performance": {"raft_multiplier": 1}, "connect": {"enabled": True},
            "ports": {"http": self.port, "server": server, "serf_lan": serf, "grpc": grpc, "serf_wan": -1, "dns": -1},
            "primary_datacenter": "dc1",
            "acl": {"enabled": True, "default_policy": "deny", "tokens": {"master": self.token, "agent": self.token}},
        }))
        (self.dir / "extra.json").write_text(json.dumps(extra_config or {}))
        self.start()
        self.version: str = self.get("/v1/agent/self")["Config"]["Version"]
        rules = "\n".join(f'{kind}_prefix "" {{ policy = "read" }}' for kind in ("key", "node", "service"))
        self.put("/v1/acl/policy", {"Name": READ_POLICY, "Rules": rules})

    def start(self) -> None:
        self.spawn(["agent", "-config-file=config.json", "-config-file=extra.json"],
                   lambda: self.get("/v1/acl/token/self") and self.get("/v1/catalog/nodes"))
        with contextlib.suppress(OSError):
            os.rmdir("/tmp/consul-test")  # Consul 1.7.3 creates this empty directory, whatever TMPDIR says

    def erase_services(self) -> None:
        """Deletes the services and checks of a stopped Consul. Its tokens and keys stay."""
        for name in ("services", "checks"):
            shutil.rmtree(self.dir / "data" / name)

    def services(self) -> dict[str, Any]:
        """Returns the agent's services by ID."""
        return dict(self.get("/v1/agent/services"))

    def named(self, name: str) -> list[dict[str, Any]]:
        return [service for service in self.services().values() if service["Service"] == name]

    def checks(self, service: str) -> list[dict[str, Any]]:
        return [check for check in self.get("/v1/agent/checks").values() if check["ServiceName"] == service]

    def statuses(self, service: str) -> list[str]:
        return sorted(check["Status"] for check in self.checks(service))

    def token_accessors(self) -> set[str]:
        return {token["AccessorID"] for token in self.get("/v1/acl/tokens")}

    def put_key(self, key: str, value: str) -> None:
        self.put(f"/v1/kv/{key}", value.encode())
