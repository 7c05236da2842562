# SPDX-License-Identifier: Apache-2.0
"""Templates, filters, jobs and archives that exceed their budget fail with the limit in the message, while an agent
under a memory cap keeps serving."""
import functools
import http.server
import os
import subprocess
import tarfile
import threading
import unittest
import urllib.parse
from typing import Any

from drover import DEADLINE, Agent, ApiError, job, task, wait_for

MEMORY_CAP = 1 << 30
NO_RETRY = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"}, "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
STEPS = "the limit is 4000000 steps or 256 MB"


def cap_memory(agent: Agent) -> None:
    """Limits the agent's memory with a cgroup. Agent.destroy() finds that cgroup by its name and removes it."""
    v1 = os.path.isdir("/sys/fs/cgroup/memory")
    cgroup = os.path.join("/sys/fs/cgroup", "memory" if v1 else "", agent.cgroup + "-cap")
    os.mkdir(cgroup)
    assert agent.process
    for name, value in (("memory.limit_in_bytes" if v1 else "memory.max", MEMORY_CAP),
                        ("cgroup.procs", agent.process.pid)):
        with open(os.path.join(cgroup, name), "w") as file:
            file.write(str(value))


def filtered(path: str, term: str, count: int = 1) -> str:
    return path + "?filter=" + urllib.parse.quote(" or ".join([term] * count))


class Budgets(unittest.TestCase):
    def setUp(self) -> None:
        self.agent = Agent('client {\n artifact {\n decompression_size_limit = "50MB"\n }\n'
                           'template {\n function_denylist = ["plugin"]\n }\n}\n')  # does not deny executeTemplate
        self.addCleanup(self.agent.destroy)
        self.agent.start()
        cap_memory(self.agent)

    def tearDown(self) -> None:
        self.agent.run_job(job("after", [task(command="/bin/true", args=())], "batch"))
        self.agent.wait_status("after", "complete")

    def assert_task_fails(self, name: str, limit: str, **blocks: Any) -> None:
        def ended() -> str:
            assert self.agent.process
            self.assertIsNone(self.agent.process.poll(), "the agent died")
            states = [state for alloc in self.agent.allocs(name) for state in (alloc["TaskStates"] or {}).values()]
            return "\n".join(event["DisplayMessage"] for state in states if state["State"] == "dead"
                             for event in state["Events"])

        with self.subTest(name):
            self.agent.run_job(job(name, [task(command="/bin/true", args=(), **blocks)], "batch", 1, **NO_RETRY))
            self.assertIn(limit, wait_for(f"the end of {name}", ended))
            self.agent.wait_status(name, "failed")

    def assert_refused(self, limit: str, path: str, body: Any = None) -> None:
        with self.assertRaises(ApiError) as caught:
            self.agent.request("PUT" if body else "GET", path, body, timeout=DEADLINE)
        self.assertIn(limit, caught.exception.body[:2000])

    def test_templates(self) -> None:
        for name, text in {
            "join": '{{ $s := sprig_repeat 100000 "a" }}{{ split "" $s | join $s }}',
            "copies": "{{ $l := sprig_until 100000 }}{{ $all := 1 }}"
                      "{{ range 10000 }}{{ $all = sprig_list $all (slice $l) }}{{ end }}",
            "nested": '{{ define "a" }}{{ range 150 }}{{ $ }}{{ end }}{{ executeTemplate "a" . }}{{ end }}'
                      '{{ template "a" sprig_repeat 100000 "a" }}',
        }.items():
            self.assert_task_fails(name, STEPS, Templates=[{"EmbeddedTmpl": text, "DestPath": "local/out"}])

    def test_filters(self) -> None:
        self.assert_refused("limit of 2 MiB", filtered("/v1/jobs", r"ID matches `\pL{300}`", 30))
        self.assert_refused("limit of 500000 instructions", filtered("/v1/jobs", r"ID matches `\pL{30}`", 2400))
        self.agent.run_job(job("long", [task()], count=0) | {"Meta": {"a": "a" * 600_000}})
        for path in ("/v1/jobs", "/v1/jobs/statuses"):
            self.assert_refused("limit for this regular expression", filtered(path, "Meta.a matches `a[ab]{999}c`"))
            self.assertEqual([row["ID"] for row in self.agent.get(filtered(path, "Meta.a matches `^a+$`"))], ["long"])

    def test_crons_and_constraints(self) -> None:
        plain = job("j", [task()], "batch")
        crons = {"Periodic": {"Enabled": True, "SpecType": "cron", "Specs": ["0 0 30 2 *"] * 20_000}}
        patterns = {"Constraints": [{"LTarget": "${meta.a}", "Operand": "regexp", "RTarget": r"\pL{30}"}] * 100}
        for path in ("/v1/jobs", "/v1/job/j/plan", "/v1/validate/job"):
            self.assert_refused("the limits are 1000 and", path, {"Job": plain | crons})
            self.assert_refused("limit of 500000 instructions", path, {"Job": plain | patterns})

    def test_job_files(self) -> None:
        def meta(expression: str) -> str:
            return f"meta {{\n a = length({expression})\n }}"

        def repeated(block: str, content: str) -> str:
            return f'dynamic "{block}" {{\n for_each = range(1000)\n labels = ["a"]\n content {{\n {content}\n }}\n }}'

        values = "limit of 524288 steps or 32 MiB"
        for limit, body in (
            (values, meta("[for i in range(1000) : local.s]")),
            (values, meta('"' + "${local.s}" * 1000 + '"')),
            (values, repeated("group", "meta {\n a = local.s\n }")),
            ("the limit is 32 MiB", meta("setproduct([local.s], range(1000))")),
            ("the limit is 32 MiB", meta('csvdecode("${local.s}' + "\\n1" * 1000 + '")')),
            ("more than 500000 elements", meta('split("", local.s)')),
        ):
            with self.subTest(body[:60]):
                source = f'locals {{\n s = replace("{"a" * 2000}", "a", "{"a" * 1000}")\n}}\njob "j" {{\n {body}\n}}\n'
                self.assert_refused(limit, "/v1/jobs/parse", {"JobHCL": source})

    def test_archives(self) -> None:
        web = os.path.join(self.agent.dir, "web")
        os.mkdir(web)
        with open(os.path.join(web, "hole"), "wb") as file:
            file.truncate(10**12)
        subprocess.run(["tar", "--sparse", "--remove-files", "-cf", "sparse.tar", "hole"], cwd=web, check=True)
        for name, path in (("deep", "d/" * 50_000 + "f"), ("private", "private/config.json.new")):
            with tarfile.open(os.path.join(web, name + ".tar"), "w") as tar:
                tar.addfile(tarfile.TarInfo(path))
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0),
                                                 functools.partial(http.server.SimpleHTTPRequestHandler, directory=web))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        for name, limit in (("sparse", "exceeds 50000000 bytes"), ("private", 't/private" is reserved'),
                            ("deep", "longer than 4095 bytes")):
            source = f"http://127.0.0.1:{server.server_port}/{name}.tar"
            self.assert_task_fails(name, limit, Artifacts=[{"GetterSource": source, "RelativeDest": "."}])


if __name__ == "__main__":
    unittest.main()
