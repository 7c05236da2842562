# SPDX-License-Identifier: Apache-2.0
"""Artifact downloads: a program, an archive, a wrong checksum, and an agent that is killed mid-download."""
import functools
import hashlib
import http.server
import io
import os
import re
import tarfile
import threading
import unittest
from typing import Any

from drover import Agent, job, task, wait_for

PROGRAM = b"#!/bin/sh\ncat local/app/conf/greeting; exec sleep 3600\n"
LARGE = os.urandom(1 << 20) * 8


def archive() -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as tar:
        for name, content in (("conf/greeting", b"hello from the archive\n"), ("conf/more", b"x")):
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return out.getvalue()


class Server(http.server.ThreadingHTTPServer):
    """Serves /run, /app.tar.gz and /large. The response for /large pauses halfway until `go_on` is set."""
    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.files = {"/run": PROGRAM, "/app.tar.gz": archive(), "/large": LARGE}
        self.requests: list[str] = []
        self.go_on = threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def url(self, path: str) -> str:
        return f"http://127.0.0.1:{self.server_address[1]}{path}"


class Handler(http.server.BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:  # noqa: N802
        content = self.server.files[self.path]
        found = re.match(r"bytes=(\d+)-", self.headers.get("Range", ""))
        first = int(found[1]) if found else 0
        self.server.requests.append(f"{self.path} from {'the middle' if first else 'the start'}")
        self.send_response(206 if found else 200)
        self.send_header("Content-Length", str(len(content) - first))
        self.send_header("ETag", '"1"')
        if found:
            self.send_header("Content-Range", f"bytes {first}-{len(content) - 1}/{len(content)}")
        self.end_headers()
        middle = len(content) // 2
        try:
            if self.path == "/large" and first < middle:
                self.wfile.write(content[first:middle])
                self.server.go_on.wait(60)
                first = middle
            self.wfile.write(content[first:])
        except ConnectionError:
            pass  # the agent was killed

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass


def events(agent: Agent, job_id: str) -> list[str]:
    return [f"{event['Type']}: {event['DisplayMessage']}" for alloc in agent.allocs(job_id)
            for state in (alloc["TaskStates"] or {}).values() for event in state["Events"] or ()]


class Artifacts(unittest.TestCase):
    def setUp(self) -> None:
        self.server = Server()
        self.agent = Agent().start()
        self.addCleanup(self.agent.destroy)

    def run_job(self, name: str, *artifacts: dict[str, Any]) -> None:
        wanted = task("t", "raw_exec", "local/run", (), Artifacts=list(artifacts))
        self.agent.run_job(job(name, [wanted], RestartPolicy={"Attempts": 0, "Mode": "fail", "Interval": 60 * 10**9,
                                                              "Delay": 10**9}))

    def test_downloads_unpacks_and_verifies_checksums(self) -> None:
        program = {"GetterSource": self.server.url("/run")}
        self.run_job("app", program, {"GetterSource": self.server.url("/app.tar.gz"), "RelativeDest": "local/app"})
        alloc = self.agent.wait_running("app", 1)[0]["ID"]
        wait_for("its output", lambda: self.agent.cli("alloc", "logs", alloc).stdout == "hello from the archive\n")
        self.assertIn("Downloading Artifacts: Client is downloading artifacts", events(self.agent, "app"))

        sha256 = hashlib.sha256(b"something else").hexdigest()
        self.run_job("wrong", program | {"GetterOptions": {"checksum": f"sha256:{sha256}"}})
        self.agent.wait_status("wrong", "failed")
        said = "\n".join(events(self.agent, "wrong"))
        self.assertIn(f'Failed Artifact Download: failed to download artifact "{self.server.url("/run")}": '
                      f"checksum mismatch: expected sha256:{sha256}, found sha256:", said)

    def test_download_resumes_after_an_agent_crash(self) -> None:
        self.run_job("large", {"GetterSource": self.server.url("/run")}, {"GetterSource": self.server.url("/large")})
        kept = os.path.join(self.agent.data_dir, "client", "artifacts")
        size = functools.partial(lambda: max((os.stat(os.path.join(kept, name)).st_size for name in os.listdir(kept)),
                                             default=0))
        wait_for("half of it", lambda: size() >= len(LARGE) // 2)
        alloc = self.agent.allocs("large")[0]["ID"]
        program = os.path.join(self.agent.alloc_dir(alloc), "t", "local", "run")
        wait_for("the other one in place", lambda: os.path.exists(program))
        # The version is stored after the first piece of the body, which on a busy machine can be the whole half.
        wait_for("its version", lambda: all(os.path.exists(os.path.join(kept, name.partition(".")[0] + ".version"))
                                            for name in os.listdir(kept)))
        self.agent.kill9()
        self.server.go_on.set()
        self.agent.start()
        self.agent.wait_running("large", 1)
        with open(os.path.join(self.agent.alloc_dir(alloc), "t", "local", "large"), "rb") as f:
            self.assertEqual(f.read(), LARGE)
        self.assertEqual(self.server.requests[2:], ["/large from the middle"], self.server.requests)


if __name__ == "__main__":
    unittest.main()
