# SPDX-License-Identifier: Apache-2.0
"""Offline tools, files from other editors, and task files that share directories with the host."""
import json
import os
import unittest
from pathlib import Path
from typing import Any

from drover import job, task, wait_for
from require import require
from token_agent import TokenAgent

SECRET = "2b778dd9-f5f1-6f29-b4b4-9a5fa948757a"
CONFIG = 'acl { enabled = true }\nplugin "exec" {\n config { userns_host_ids = "100000-165535" }\n}\n'
BOM = "\ufeff"


class OperatorTools(unittest.TestCase):
    agent: TokenAgent

    @classmethod
    def file(cls, name: str, text: str, encoding: str = "utf-8") -> str:
        path = Path(cls.agent.dir, name)
        path.write_bytes(text.encode(encoding))
        return str(path)

    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = TokenAgent(CONFIG)
        cls.addClassCleanup(cls.agent.destroy)
        cls.agent.start(ready=False)
        wait_for("a leader", lambda: cls.agent.get("/v1/status/leader"))
        cls.agent.cli("acl", "bootstrap", cls.file("token", f"{BOM}{SECRET}\r\n"))
        cls.agent.token = SECRET

    def output_of(self, name: str, spec: dict[str, Any]) -> str:
        self.agent.put("/v1/jobs", {"Job": job(name, [spec], "batch")})
        [alloc] = self.agent.wait_status(name, "complete")
        return str(self.agent.cli("alloc", "logs", alloc["ID"]).stdout)

    def test_files_from_windows(self) -> None:
        self.agent.cli("var", "put", "@" + self.file("SPEC.HCL", 'path = "a"\r\nitems { k = "v" }\r\n'))
        self.assertEqual(self.agent.cli("var", "get", "-item", "k", "a", token=SECRET + "\r").stdout, "v")
        wide = self.file("wide.hcl", 'namespace "*" { policy = "read" }', "utf-16")
        for command in (("acl", "policy", "apply", "p"), ("job", "run"), ("config", "validate")):
            self.assertIn("encoded in UTF-16", self.agent.cli(*command, wide, ok=False).stderr)
        templates = [{"DestPath": "local/env", "EmbeddedTmpl": f"{BOM}A=b\r\n", "Envvars": True}]
        self.assertEqual(self.output_of("env", task("t", command="/bin/sh", args=("-c", "echo $A"),
                                                    Templates=templates)), "b\n")

    def test_exec_merges_task_files_with_the_host(self) -> None:
        script = "#!/bin/sh\ncat /etc/app/a.conf /usr/share/a.conf; id -un; /bin/ls -d /usr/share/doc\n"
        files = {"bin/app": script, "etc/app/a.conf": "a\n", "usr/share/a.conf": "b\n"}
        configs: dict[str, dict[str, Any]] = {"userns": {}, "work-dir": {"userns_mode": "host", "work_dir": "/usr"},
                                              "writable": {"userns_mode": "host", "readonly_rootfs": False}}
        for name, config in configs.items():
            spec = task("t", Templates=[{"DestPath": path, "EmbeddedTmpl": text} for path, text in files.items()])
            spec.update(Driver="exec", Config={"command": "app", **config})
            self.assertEqual(self.output_of(name, spec), "a\nb\nnobody\n/usr/share/doc\n")
        self.assertEqual([path for path in files if os.path.lexists("/" + path)], [])

    def test_dispatch_waits_and_client_state_lists_the_task(self) -> None:
        spec = job("exit", [task("t", command="/bin/sh", args=("-c", "exit $NOMAD_META_code"))], "batch")
        spec["ParameterizedJob"] = {"MetaRequired": ["code"]}
        spec["TaskGroups"][0].update(RestartPolicy={"Attempts": 0, "Mode": "fail"},
                                     ReschedulePolicy={"Attempts": 0, "Unlimited": False})
        self.agent.put("/v1/jobs", {"Job": spec})
        for code, expected in ((0, 0), (1, 3), (1, 3)):  # the last one finds the earlier job by its token
            done = self.agent.cli("job", "dispatch", "-wait", "-meta", f"code={code}", f"-idempotency-token={code}",
                                  "exit", ok=False)
            self.assertEqual(done.returncode, expected, done.stderr)

        def failed() -> list[bool]:
            state = json.loads(self.agent.cli("operator", "client-state", self.agent.data_dir).stdout)
            return sorted(each["Tasks"]["t"]["RemoteState"]["Failed"] for each in state["Allocations"].values()
                          if each["Alloc"]["JobID"].startswith("exit/"))
        wait_for("the stored task states", lambda: failed() == [False, True])
        self.assertIn("expected a client's data_dir",
                      self.agent.cli("operator", "client-state", self.agent.dir, ok=False).stderr)

    def test_snapshot_redact_removes_only_the_keys(self) -> None:
        self.agent.cli("var", "put", "sealed", "k=v")
        path = f"{self.agent.dir}/state.snap"
        key = "-passphrase-file=" + self.file("passphrase", "a long enough passphrase")

        def snapshot(*args: str, ok: bool = True) -> Any:
            return self.agent.cli("operator", "snapshot", *args, path, ok=ok)
        snapshot("save", key)
        snapshot("verify", key)
        before = json.loads(snapshot("state").stdout)
        snapshot("redact")
        self.assertIn("is incomplete", snapshot("verify", key, ok=False).stderr)
        self.assertEqual(json.loads(snapshot("state").stdout) | {"Meta": None}, before | {"Meta": None})
        Path(path).write_text("not a snapshot")
        self.assertEqual(snapshot("redact", ok=False).returncode, 1)
        self.assertEqual([each.read_text() for each in Path(self.agent.dir).glob("state.snap*")], ["not a snapshot"])

    def test_autocomplete_install(self) -> None:
        self.agent.env["HOME"] = self.agent.dir
        startup = Path(self.file(".bashrc", "set -u"))
        for _ in range(2):
            self.agent.cli("-autocomplete-install")
        self.assertEqual(startup.read_text(), "set -u\nsource <(drover completion bash)\n")
        self.agent.cli("-autocomplete-uninstall")
        self.assertEqual(startup.read_text(), "set -u\n")


if __name__ == "__main__":
    require(os.geteuid() == 0, "needs root")
    unittest.main(verbosity=2)
