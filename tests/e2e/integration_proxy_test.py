# SPDX-License-Identifier: Apache-2.0
"""Vault transit behind standbys and proxies, and the proxy variables of the agent's other integrations."""
import json
import threading
import unittest
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from drover import job, task, wait_for
from layered_agent import LayeredAgent
from vault import Vault

UNREACHABLE = "http://198.51.100.2:1"  # a closed port of the test's network; loopback would bypass the proxy


class Standby(ThreadingHTTPServer):
    """Requires X-Vault-Request, throttles the first request for each path, and redirects the others to `active`.
    It also works as an HTTP proxy."""

    def __init__(self, test: unittest.TestCase, active: str = "") -> None:
        super().__init__(("127.0.0.1", 0), StandbyHandler)
        self.active = active
        self.paths: set[str] = set()
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)


class StandbyHandler(BaseHTTPRequestHandler):
    server: Standby

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path = urllib.parse.urlparse(self.path).path
        status = 307 if self.server.active and path in self.server.paths else 429
        self.server.paths.add(path)
        self.send_response(status if self.headers["X-Vault-Request"] else 412)
        self.send_header("Location", self.server.active + path)
        self.send_header("Content-Length", "0")
        self.end_headers()

    do_GET = do_PUT = do_POST

    def log_message(self, *_: Any) -> None:
        pass


class Proxies(unittest.TestCase):
    def test_transit_reaches_the_active_vault(self) -> None:
        vault = Vault(self)
        vault.put("/v1/sys/mounts/transit", {"type": "transit"})
        vault.put("/v1/transit/keys/drover")
        vault.put("/v1/sys/policies/acl/transit", {"policy": 'path "transit/*" { capabilities = ["update"] }'})
        token = vault.put("/v1/auth/token/create", {"policies": ["transit"], "period": "1h"})["auth"]["client_token"]
        standby = Standby(self, vault.address)
        server = LayeredAgent(self)
        server.env.update(VAULT_ADDR=standby.url, VAULT_TOKEN=token)
        server.write('keyring "transit" { active = true mount_path = "transit" key_name = "drover" }')
        server.restart()
        wait_for("the token is renewed", lambda: vault.lookup(token).get("last_renewal"))
        server.put("/v1/var/a", {"Items": {"value": "kept"}})

        arguments = ("-vault-transit-key=transit/drover", f"{server.dir}/state.snap")
        server.env.update(VAULT_ADDR=UNREACHABLE, VAULT_PROXY_ADDR=standby.url)
        server.cli("operator", "snapshot", "save", *arguments)
        server.env.update(VAULT_PROXY_ADDR="", http_proxy=standby.url, no_proxy="", NO_PROXY="")
        server.restart()
        wait_for("the variable", lambda: server.get("/v1/var/a"))
        server.cli("operator", "snapshot", "restore", *arguments)
        self.assertEqual(wait_for("the variable", lambda: server.get("/v1/var/a"))["Items"], {"value": "kept"})

    def test_consul_vault_and_traces_use_the_proxy(self) -> None:
        proxy = Standby(self)
        agent = LayeredAgent(self, client=True)
        agent.env.update(http_proxy=proxy.url, no_proxy="", NO_PROXY="")
        address = json.dumps(UNREACHABLE)
        agent.write(f"consul {{ address = {address} }}\nvault {{ enabled = true address = {address} }}\n"
                    f"telemetry {{ otlp_endpoint = {address} }}")
        agent.start()
        agent.run_job(job("once", [task(command="/bin/true", args=())], kind="batch"))
        for path in ("/v1/agent/self", "/v1/sys/seal-status", "/v1/traces"):
            wait_for(f"a request for {path}", lambda: path in proxy.paths)


if __name__ == "__main__":
    unittest.main()
