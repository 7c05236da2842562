# SPDX-License-Identifier: Apache-2.0
"""Fixtures for the web UI tests and screenshots: agents, jobs, and a test case with a browser."""
import contextlib
import json
import os
import shutil
import subprocess
import unittest
import urllib.request
from typing import Any

from browser import PACKAGES, Browser

import drover
from require import require, require_program

Agent: Any = drover.Agent
job: Any = drover.job
task: Any = drover.task
wait_for: Any = drover.wait_for

# An XSS probe: if the web UI renders this text without escaping, it adds an image and changes the page title.
HTML = "<img src=x onerror=document.title=1><b>bold</b>"
# Keeps nodes from being marked down on a busy machine, or after a test has killed their agent.
LONG_GRACE = '\nserver {\n heartbeat_grace = "1h"\n}\n'
FITS = "return [...document.querySelectorAll('html, main, dialog')].every((e) => e.scrollWidth <= e.clientWidth)"
DEV_SERVER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../..", "app/ui/dev.mjs")
MACHINES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "gpu", "machines")
# Makes an agent and its NVIDIA plugin see the fake machine from tests/e2e/gpu.
EIGHT_GPUS = {"LD_LIBRARY_PATH": f"{drover.BUILD}/lib/drover/fake-nvml",
              "DROVER_FAKE_GPUS": f"{MACHINES}/eight-h200.txt", "HWLOC_XMLFILE": f"{MACHINES}/eight-gpus.xml"}


def gpus(count: int) -> str:
    ids = json.dumps([f"gpu-{number}" for number in range(count)])
    return f'plugin "mock" {{\n config {{\n group {{\n type = "gpu"\n name = "x1"\n ids = {ids}\n }}\n }}\n}}\n'


def node(name: str, datacenter: str, rack: str, more: str = "") -> str:
    return (f'name = "{name}"\ndatacenter = "{datacenter}"\n'
            f'client {{\n meta {{\n rack = {json.dumps(rack)}\n }}\n {more}\n}}\n')


def start(stack: contextlib.ExitStack, extra: str, **more: Any) -> Any:
    """Starts an agent without waiting for it. Closing the stack destroys it."""
    agent = Agent(extra + (LONG_GRACE if more.get("server", True) else ""), **more)
    stack.callback(agent.destroy)
    if 'plugin "mock"' in extra:
        os.makedirs(f"{agent.data_dir}/plugins")
        shutil.copy(f"{drover.BUILD}/lib/drover/test-plugins/drover-device-mock", f"{agent.data_dir}/plugins")
    return agent.start(ready=False)


def client_of(server: Any, stack: contextlib.ExitStack, extra: str, **more: Any) -> Any:
    return start(stack, extra, server=False, servers=[f"127.0.0.1:{server.rpc}"], **more)


def wait_nodes(server: Any, count: int) -> None:
    def usable() -> int:
        return sum(each["Status"] == "ready" and bool(server.driver_healthy(each, "raw_exec"))
                   for each in server.get("/v1/nodes"))
    wait_for(f"{count} nodes", lambda: usable() == count)


def shell(script: str, name: str = "t", **more: Any) -> Any:
    return task(name, command="/bin/sh", args=("-c", script), **more)


class PageTest(unittest.TestCase):
    """Shares one browser per class. A JavaScript exception or content security policy violation fails the test."""
    stack: contextlib.ExitStack
    browser: Browser
    agent: Any
    dev_servers: dict[str, str]

    @classmethod
    def setUpClass(cls) -> None:
        cls.stack = contextlib.ExitStack()
        cls.addClassCleanup(cls.stack.close)
        cls.dev_servers = {}
        cls.browser = Browser()
        cls.stack.callback(cls.browser.close)

    def tearDown(self) -> None:
        self.assertEqual(self.browser.errors(), [])

    @classmethod
    def origin(cls) -> str:
        """Returns the web UI's origin: the agent or, with DROVER_UI_DEV=1, app/ui/dev.mjs in front of it."""
        address = str(cls.agent.address)
        if os.environ.get("DROVER_UI_DEV") and address not in cls.dev_servers:
            server = cls.stack.enter_context(
                subprocess.Popen(["node", DEV_SERVER, address, "0"], cwd=PACKAGES, stdout=subprocess.PIPE, text=True))
            cls.stack.callback(server.kill)
            assert server.stdout
            cls.dev_servers[address] = server.stdout.readline().strip()
        return cls.dev_servers.get(address, address)

    def visit(self, path: str) -> Browser:
        self.browser.open(self.origin() + path)
        return self.browser

    def use_token(self, secret: str) -> None:
        """Stores an ACL token in the browser, for the following visits in this test."""
        self.browser.call("POST", "/url", {"url": self.origin() + "/ui/icon.svg"})
        self.browser.script("localStorage.setItem('drover.token', arguments[0])", secret)
        self.addCleanup(self.browser.script, "localStorage.clear(); sessionStorage.clear()")

    def audit(self, name: str) -> None:
        """Checks the current page: no injected HTML, no serious axe-core finding in either theme, and no horizontal
        overflow at phone width. With DROVER_UI_SHOTS=DIRECTORY, also saves screenshots there."""
        page, size = self.browser, self.browser.size

        def save(variant: str) -> None:
            if directory := os.environ.get("DROVER_UI_SHOTS"):
                os.makedirs(directory, exist_ok=True)
                with open(f"{directory}/{name}-{variant}.png", "wb") as file:
                    file.write(page.screenshot())

        page.until("the page has loaded", lambda: not page.count("[aria-busy=true]"))
        with self.subTest(page=name):
            self.assertEqual(page.count("img[src=x]"), 0)
            page.theme("dark")
            save("dark")
            findings = page.accessibility_findings("color-contrast", "link-in-text-block")
            page.theme("light")
            save("light")
            findings += page.accessibility_findings()
            page.resize(390, 800)
            try:
                save("phone")
                page.until("the page fits a phone", lambda: page.script(FITS))
            finally:
                page.resize(*size)
            self.assertFalse(findings, "\n".join(findings))


class AclPageTest(PageTest):
    """For a cluster with ACLs, whose management token is `root`."""
    root: str

    @classmethod
    def api(cls, method: str, path: str, body: Any = None, secret: str | None = None) -> Any:
        data = json.dumps(body).encode() if body else None
        headers = {"X-Nomad-Token": cls.root if secret is None else secret}
        request = urllib.request.Request(cls.agent.address + path, data, headers, method=method)
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.loads(response.read() or "null")

    @classmethod
    def token(cls, name: str, rules: str) -> str:
        """Creates a policy and a token with it, and returns the token's secret."""
        cls.api("PUT", f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
        token = {"Name": name, "Type": "client", "Policies": [name], "Global": True}
        return str(cls.api("PUT", "/v1/acl/token", token)["SecretID"])


def main() -> None:
    require(os.geteuid() == 0, "needs root")
    require_program("chromedriver")
    require_program("npm")  # without it, the build has no web UI
    unittest.main(verbosity=2)
