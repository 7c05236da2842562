# SPDX-License-Identifier: Apache-2.0
"""Measures the web UI's download size, and its requests and DOM size with 10,000 allocations.

The allocations are placed on nodes whose agents have been killed, so none starts. Times are printed but not asserted,
since they depend on the machine's load.
"""
import contextlib
import urllib.error
import urllib.request

from browser import DOWN, END
from ui_fixture import PageTest, client_of, job, main, node, start, task, wait_for, wait_nodes

FIRST_PAGE_BYTES_MAX = 150_000
LARGE_DISK = "disk_total_mb = 9000000\n disk_free_mb = 9000000"


class Footprint(PageTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.agent = start(cls.stack, "", client=False)
        with contextlib.ExitStack() as clients:
            for number in range(4):
                client_of(cls.agent, clients, node(f"n{number}", "dc1", f"r{number % 2}", LARGE_DISK))
            wait_nodes(cls.agent, 4)

    def requests(self, part: str) -> int:
        return sum(part in entry["name"] for entry in self.browser.fetched())

    def test_a_first_visit(self) -> None:
        self.browser.devtools("Network.clearBrowserCache")
        page = self.visit("/ui/")
        page.see("Rack r1", "Nothing needs attention")
        self.assertEqual([each for each in page.fetched() if not each["name"].startswith(self.agent.address)], [])
        size = sum(each["encodedBodySize"] for each in page.fetched() if "/ui/" in each["name"])
        print(f"first page: {size} bytes")
        self.assertTrue(10_000 < size <= FIRST_PAGE_BYTES_MAX, size)
        self.assertEqual([self.requests(f"assets/{part}") for part in ("editor", "terminal", "graphs")], [0, 0, 0])
        self.audit("overview-healthy")
        page.click("Run a job")
        page.see('job "example"')
        self.assertEqual(self.requests("assets/editor"), 1)

    def test_the_policy_is_strict_and_the_licences_are_there(self) -> None:
        policies = set()
        for _ in range(2):
            with urllib.request.urlopen(self.agent.address + "/ui/jobs") as answer:
                policies.add(answer.headers["Content-Security-Policy"])
        self.assertEqual(len(policies), 2, "a nonce is used once")
        self.assertRegex(policies.pop(), r"^default-src 'none'; script-src 'self'; style-src 'self' 'nonce-\w+';")
        page = self.visit("/ui/")
        page.script("document.body.append(Object.assign(document.createElement('script'), {text: 'window.ran = 1'}))")
        self.assertIsNone(page.script("return window.ran"))
        page.until("the browser tells of it", lambda: "Content Security Policy" in "".join(page.errors()))
        licences = self.agent.get("/ui/licences.txt").decode()
        for name in ("preact", "uplot", "@xterm/xterm", "@codemirror/view", "@tanstack/virtual-core"):
            self.assertRegex(licences, rf"== {name} .*\n\n(.*\n){{0,6}}.*Copyright")

    def test_the_configuration_can_switch_it_off_or_ask_for_hints(self) -> None:
        self.assertNotIn("Web UI", self.agent.cli("node", "status").stderr)
        with contextlib.ExitStack() as stack:
            off, hints = (start(stack, f"ui {{\n {line}\n}}", client=False)
                          for line in ("enabled = false", "show_cli_hints = true"))
            for agent in (off, hints):
                wait_for("a leader", lambda: agent.get("/v1/status/leader"))
            for path in ("/", "/ui/"):
                with self.assertRaisesRegex(urllib.error.HTTPError, "404"):
                    urllib.request.urlopen(off.address + path)
            self.assertIn(f"{hints.address}/ui/servers", hints.cli("server", "members").stderr)

    def test_with_ten_thousand_allocations(self) -> None:
        for number in range(10):
            self.agent.run_job(job(f"herd-{number}", [task()], count=1000))
        for number in range(10):
            wait_for("all are placed", lambda: self.agent.get(
                f"/v1/job/herd-{number}/summary")["Summary"]["g"]["Starting"] == 1000)
        for path, text in (("/ui/", "10,000 allocations of 10 jobs"), ("/ui/allocations", "10,000 allocations")):
            page = self.visit(path)
            page.see(text)
            shown = page.script("return performance.now()")
            listed = max(each["responseEnd"] for each in page.fetched() if "/v1/allocations" in each["name"])
            print(f"{path}: the list came after {listed:.0f} ms and was drawn {shown - listed:.0f} ms later")
            self.assertLess(page.count("*"), 1500)
        page.click("Allocation", "th button")
        page.see("herd-0.g[0]")
        page.click("", "input[type=search]")
        page.type(DOWN + END)
        page.until("End is at the last row", lambda: page.text(":focus") == "herd-9.g[999]")

        # A new allocation arrives as an event, without any further API request.
        asked = self.requests("/v1/")
        self.agent.run_job(job("stray", [task()]))
        page.see("10,001 allocations")
        page.fill("input[type=search]", "stray")
        page.see("stray.g[0]")
        self.assertEqual(self.requests("/v1/"), asked)


if __name__ == "__main__":
    main()
