# SPDX-License-Identifier: Apache-2.0
"""Drives headless Chromium over WebDriver: finds elements by their text, clicks and types.

Lookups wait until the element exists. Elements are never cached, since the web UI updates live.
"""
import base64
import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
import urllib.error
import urllib.request
from typing import Any, Callable, Iterator

from drover import BUILD, wait_for
from ports import free_ports

TAB, ENTER, CONTROL, ESCAPE, END, DOWN, RIGHT = "\ue004", "\ue007", "\ue009", "\ue00c", "\ue010", "\ue015", "\ue014"
BACKSPACE = "\ue003"
# The directory in which the build has installed the packages of app/ui/package-lock.json.
PACKAGES = os.environ.get("DROVER_UI_PACKAGES", f"{BUILD}/ui")
CONTROLS = "a, button"
FLAGS = ["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
         "--disable-background-networking", "--disable-component-update",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
# Finds an element, within the open dialog if there is one. An exact text match wins over a substring.
FIND = """const [selector, text] = arguments;
const all = [...(document.querySelector('dialog[open]') ?? document).querySelectorAll(selector)]
    .filter((element) => element.checkVisibility() && element.innerText.includes(text));
const found = all.find((element) => element.innerText.trim() === text) ?? all[0];
"""
# Cancels a click that misses its element. A live update of the page can move the element after WebDriver has computed
# its position.
GUARD_CLICK = """window.clickPending = true;
removeEventListener('click', window.clickGuard, true);
window.clickGuard = (event) => {
    window.clickPending = !(found.contains(event.target) && found.innerText.includes(text));
    if (!window.clickPending) return;
    event.preventDefault();
    event.stopPropagation();
};
if (found) addEventListener('click', window.clickGuard, {capture: true, once: true});
"""
AXE = """return axe.run({resultTypes: ['violations'], preload: false, ...arguments[0]})
    .then(({violations}) => violations.filter((rule) => ['serious', 'critical'].includes(rule.impact))
    .flatMap((rule) => rule.nodes.map((node) => `${rule.id}: ${node.html.slice(0, 200)}: ${node.failureSummary}`)));
"""


class DriverError(OSError):
    pass


class Browser:
    def __init__(self, width: int = 1280, height: int = 800) -> None:
        self.dir = tempfile.mkdtemp(prefix="drover-ui-")
        self.session = ""
        self.port, = free_ports(1)
        self.driver = subprocess.Popen(["chromedriver", f"--port={self.port}", "--silent"], start_new_session=True,
                                       env=dict(os.environ, HOME=self.dir, TMPDIR=self.dir))
        try:
            self.until("chromedriver answers", lambda: self.call("GET", "/status")["ready"])
            options = {"goog:chromeOptions": {"args": FLAGS}, "goog:loggingPrefs": {"browser": "ALL"}}
            made = self.call("POST", "/session", {"capabilities": {"alwaysMatch": options}})
            self.session = "/session/" + made["sessionId"]
            self.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=self.dir)
            self.resize(width, height)
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        try:
            if self.session:
                self.call("DELETE", "")
        finally:
            os.killpg(self.driver.pid, signal.SIGKILL)
            self.driver.wait()
            shutil.rmtree(self.dir, ignore_errors=True)

    def call(self, method: str, path: str, body: Any = None) -> Any:
        data = json.dumps(body or {}).encode() if method == "POST" else None
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{self.session}{path}", data, method=method)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=180) as answer:
                return json.load(answer)["value"]
        except urllib.error.HTTPError as error:
            raise DriverError(json.load(error)["value"]["message"]) from None

    def devtools(self, command: str, **parameters: Any) -> Any:
        return self.call("POST", "/goog/cdp/execute", {"cmd": command, "params": parameters})

    def script(self, text: str, *arguments: Any) -> Any:
        return self.call("POST", "/execute/sync", {"script": text, "args": arguments})

    def until(self, what: str, condition: Callable[[], Any]) -> Any:
        try:
            return wait_for(what, condition, every=0.05)
        except AssertionError as failure:
            page = f"{self.text('body')[:3000]}\n{self.console()}" if self.session else ""
            raise AssertionError(f"{failure}\n{page}") from None

    def resize(self, width: int, height: int) -> None:
        self.size = (width, height)
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1,
                      mobile=False)

    def theme(self, name: str) -> None:
        """Sets the system's colour scheme to light or dark."""
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": name}])
        self.until(f"the {name} theme", lambda: self.count(f"html[data-theme={name}]"))

    # -- Inspecting the page

    def open(self, address: str) -> None:
        self.call("POST", "/url", {"url": address})
        self.until("the page is drawn", lambda: self.count("main"))

    def url(self) -> str:
        return str(self.call("GET", "/url"))

    @contextlib.contextmanager
    def other_tab(self) -> Iterator[None]:
        """Switches to the tab that the page has opened, and closes it afterwards."""
        first = self.call("GET", "/window")
        other, = self.until("another tab", lambda: set(self.call("GET", "/window/handles")) - {first})
        self.call("POST", "/window", {"handle": other})
        try:
            yield
        finally:
            self.call("DELETE", "/window")
            self.call("POST", "/window", {"handle": first})

    def element(self, selector: str) -> str:
        """Returns an element's WebDriver path."""
        found = self.until(selector, lambda: self.script("return document.querySelector(arguments[0])", selector))
        return f"/element/{next(iter(found.values()))}"

    def value(self, selector: str) -> str:
        return str(self.call("GET", self.element(selector) + "/property/value"))

    def text(self, selector: str = "main") -> str:
        return str(self.script(
            "return [...document.querySelectorAll(arguments[0])].map((e) => e.innerText).join('\\n')", selector))

    def count(self, selector: str) -> int:
        return int(self.script("return document.querySelectorAll(arguments[0]).length", selector))

    def see(self, *texts: str, within: str = "main") -> None:
        for text in texts:
            self.until(f"{text!r} in {within}", lambda: text in self.text(within))

    def wait_gone(self, text: str, within: str = "main") -> None:
        self.until(f"no {text!r} in {within}", lambda: text not in self.text(within))

    def fetched(self) -> list[dict[str, Any]]:
        """Returns the document's finished requests, with name, encodedBodySize and responseEnd."""
        return list(self.script("return performance.getEntries().filter((e) => 'encodedBodySize' in e)"
                                ".map((e) => e.toJSON())"))

    def downloaded(self, name: str, part: str) -> None:
        def has() -> bool:
            with open(os.path.join(self.dir, name), encoding="utf-8") as file:
                return part in file.read()
        self.until(f"{part!r} in the download {name}", has)

    def console(self) -> list[dict[str, str]]:
        """Returns the console messages since the last call."""
        return list(self.call("POST", "/se/log", {"type": "browser"}))

    def errors(self) -> list[str]:
        """Returns the exceptions and content security policy violations since the last call. Ignores HTTP errors."""
        return [each["message"] for each in self.console() if each["level"] == "SEVERE" and each["source"] != "network"]

    def accessibility_findings(self, *rules: str) -> list[str]:
        """Returns axe-core's serious and critical findings, for the given rules or all of them."""
        if not self.script("return 'axe' in window"):
            with open(f"{PACKAGES}/node_modules/axe-core/axe.min.js", encoding="utf-8") as file:
                self.devtools("Runtime.evaluate", expression=file.read())
        return list(self.script(AXE, {"runOnly": rules} if rules else {}))

    def screenshot(self) -> bytes:
        return base64.b64decode(self.call("GET", "/screenshot"))

    # -- User input

    def click(self, text: str, selector: str = CONTROLS) -> None:
        def clicked() -> bool:
            element = self.script(FIND + GUARD_CLICK + "return found", selector, text)
            if element:
                self.call("POST", f"/element/{next(iter(element.values()))}/click")
            return bool(element) and not self.script("return window.clickPending")
        self.until(f"a click on {selector} {text!r}", clicked)

    def type(self, keys: str, held: str = "") -> None:
        """Sends keystrokes to the focused element."""
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        if held:
            strokes = [{"type": "keyDown", "value": held}, *strokes, {"type": "keyUp", "value": held}]
        self.call("POST", "/actions", {"actions": [{"type": "key", "id": "keys", "actions": strokes}]})

    def paste(self, text: str) -> None:
        """Replaces the content of the focused field."""
        self.type("a", held=CONTROL)
        self.type(BACKSPACE)
        self.devtools("Input.insertText", text=text)

    def fill(self, selector: str, text: str) -> None:
        self.click("", selector)
        self.paste(text)

    def select(self, selector: str, text: str) -> None:
        option = self.until(f"the option {text!r}", lambda: self.script(
            "return [...document.querySelector(arguments[0]).options].find((each) => each.text === arguments[1])",
            selector, text))
        self.call("POST", f"/element/{next(iter(option.values()))}/click")

    def upload(self, path: str) -> None:
        self.call("POST", self.element("input[type=file]") + "/value", {"text": path})

    def tab_to(self, text: str, selector: str = CONTROLS) -> None:
        def reached() -> bool:
            if self.script(FIND + "return found === document.activeElement", selector, text):
                return True
            self.type(TAB)
            return False
        self.until(f"{selector} {text!r} is on the page", lambda: self.script(FIND + "return !!found", selector, text))
        self.until(f"Tab reaches {selector} {text!r}", lambda: any(reached() for _ in range(10)))

    def press(self, text: str, selector: str = CONTROLS) -> None:
        """Activates a control with Tab and Enter."""
        self.tab_to(text, selector)
        self.type(ENTER)
