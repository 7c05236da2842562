# SPDX-License-Identifier: Apache-2.0
"""Tests `drover fmt`, `drover top`, rendering of the man pages by groff, and tab completion in bash, zsh and fish."""
import gzip
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

from drover import BUILD, DROVER, Agent, job, task, wait_for
from terminal import Terminal

UNTIDY, TIDY = 'job "x"{\nid=1 # c\n   count=2\n}\n', 'job "x" {\n  id    = 1 # c\n  count = 2\n}\n'
ODD_JOB = "odd;name$(true)"  # completion must quote the shell metacharacters


class InFolder(unittest.TestCase):
    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def drover(self, *args: str, stdin: str = "") -> "tuple[int, str, str]":
        done = subprocess.run([DROVER, *args], cwd=self.dir, input=stdin, capture_output=True, text=True, timeout=60)
        return done.returncode, done.stdout, done.stderr


class Files(InFolder):
    def test_fmt(self) -> None:
        (self.dir / "sub").mkdir()
        for name in ("a.nomad.hcl", "sub/b.nomad", "notes.txt"):
            (self.dir / name).write_text(UNTIDY)
        first = self.dir / "a.nomad.hcl"
        first.chmod(0o640)
        self.assertEqual(self.drover("fmt", "-check", "-recursive"), (1, "a.nomad.hcl\nsub/b.nomad\n", ""))
        self.assertEqual(self.drover("fmt", "-write=false", "-list=false"), (0, TIDY, ""))
        self.assertEqual(self.drover("fmt", "-", stdin=UNTIDY), (0, TIDY, ""))
        self.assertEqual(self.drover("fmt", "-check", "-", stdin=UNTIDY), (1, "", ""))
        self.assertEqual(first.read_text(), UNTIDY)
        self.assertEqual(self.drover("fmt"), (0, "a.nomad.hcl\n", ""))
        self.assertEqual((first.read_text(), first.stat().st_mode & 0o777), (TIDY, 0o640))
        self.assertEqual(self.drover("fmt", "-check"), (0, "", ""))

        (self.dir / "bad.hcl").write_text("a  = = 1\n")
        (self.dir / "link").symlink_to("sub/b.nomad")
        code, out, err = self.drover("fmt", "bad.hcl", "missing", "link")
        self.assertEqual((code, out), (1, "link\n"))
        self.assertRegex(err, r"(?s)^bad\.hcl:1,6.*missing: No such file")
        self.assertEqual([(self.dir / name).read_text() for name in ("bad.hcl", "sub/b.nomad", "notes.txt")],
                         ["a  = = 1\n", TIDY, UNTIDY])

    def test_packaged_completions_and_man_pages(self) -> None:
        subprocess.run(["cmake", "--install", BUILD, "--component", "manuals", "--prefix", "/usr"], check=True,
                       env=dict(os.environ, DESTDIR=str(self.dir)), stdout=subprocess.DEVNULL)
        share = self.dir / "usr/share"
        for path, shell in (("bash-completion/completions/drover", "bash"), ("zsh/vendor-completions/_drover", "zsh"),
                            ("fish/vendor_completions.d/drover.fish", "fish")):
            self.assertEqual((share / path).read_text(), self.drover("completion", shell)[1])
        version = self.drover("version")[1].split()[1].lstrip("v")
        self.assertIn(f"drover ({version})".encode(),
                      gzip.decompress((share / "doc/drover/changelog.gz").read_bytes()).splitlines()[0])
        pages = {path.name.removesuffix(".1.gz"): gzip.decompress(path.read_bytes()).decode()
                 for path in (share / "man/man1").iterdir()}
        named = {name.replace("\\", "") for name in re.findall(r"\\fB(\S+)\\fR\(1\)", "".join(pages.values()))}
        self.assertEqual(named - set(pages), set())
        self.assertEqual([name for name in pages if "_" in name], [])

        def shown(source: str) -> str:
            done = subprocess.run(["groff", "-man", "-Tascii", "-ww", "-P-cbou"], input=source, capture_output=True,
                                  text=True, check=True)
            self.assertEqual(done.stderr, "")
            return " ".join(done.stdout.split())
        shown("".join(pages.values()))
        for verb in ("job run", "agent", "alloc exec", "fmt"):
            page = shown(pages["drover-" + verb.replace(" ", "-")])
            for line in self.drover(*verb.split(), "-help")[1].splitlines():
                if line.startswith(" "):
                    self.assertIn(" ".join(line.split()), page)


class Cluster(InFolder):
    agent: Any
    alloc: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = Agent('name = "first"')
        cls.addClassCleanup(cls.agent.destroy)
        cls.agent.start(ready=False)
        wait_for("a node", lambda: cls.agent.get("/v1/nodes"))
        cls.agent.cli("namespace", "apply", "other")
        big = task("big", command=sys.executable, Resources={"CPU": 7, "MemoryMB": 200},
                   args=["-c", "import time; kept = b'x' * 60_000_000; time.sleep(3600)"])
        cls.agent.run_job(job("website", [big]))
        cls.agent.run_job(job(ODD_JOB, [task()], count=0))
        cls.agent.run_job(dict(job("sleepers", [task(f"t{i}") for i in range(10)]), Namespace="other"))
        cls.alloc = cls.agent.wait_running("website", 1)[0]["ID"]

    def top(self, *args: str) -> "list[list[str]]":
        return [re.split(r"  +", line) for line in self.agent.cli("top", *args).stdout.splitlines()[3:]]

    def test_a_node_is_selected_by_name(self) -> None:
        node = self.agent.get("/v1/nodes")[0]["ID"]
        self.assertIn(node, self.agent.cli("node", "status", "-verbose", "first").stdout)
        self.assertIn("No node(s)", self.agent.cli("node", "status", "second", ok=False).stderr)

    def test_top(self) -> None:
        def measured() -> "list[list[str]]":
            rows = self.top("-sort", "memory")
            return rows if len(rows) == 11 and re.match(r"[5-9]\d MiB/200 MiB", rows[0][7]) else []
        first = wait_for("all tasks, the big one first", measured, every=0.2)[0]
        self.assertEqual(first[:5], [self.alloc[:8], "default", "website", "big", "first"])
        self.assertRegex(first[6], r"^\d+/7 MHz$")
        self.assertEqual([row[3] for row in self.top("-sort", "name", "-n", "2")], ["t0", "t1"])
        for only in (("-job", "website"), ("-namespace", "default", "-node", "first")):
            self.assertEqual([row[3] for row in self.top(*only)], ["big"])
        self.assertEqual(self.top("-node", "second"), [])
        self.assertIn('found "size"', self.agent.cli("top", "-sort", "size", ok=False).stderr)

        screen = Terminal(self, [DROVER, "top", "-interval", "100ms", "-address", self.agent.address], self.agent.env,
                          self.dir)
        drawn = screen.until(r"(?s)(Tasks: 11,.*?)((?:\x1b\[1A\x1b\[2K)+)Tasks")
        # `top` must fill the terminal with 11 lines, and erase all 11 before it draws the next frame.
        self.assertEqual((drawn[1].count("\n"), drawn[2].count("[1A")), (11, 11))

        spinner = job("spinner", [task(command="/bin/sh", args=["-c", "while :; do :; done"])])
        self.agent.run_job(dict(spinner, Namespace="other"))
        self.addCleanup(self.agent.delete, "/v1/job/spinner?namespace=other")
        wait_for("the busy one first", lambda: self.top()[0][2] == "spinner", every=0.2)

    def complete_in(self, shell: str, argv: "list[str]", setup: str) -> None:
        """Tests completion with a wrapper `drover` that forwards completion requests and echoes other arguments."""
        self.assertTrue(shutil.which(shell), f"{shell} is missing: tools/setup installs it")
        launcher = self.dir / "drover"
        real = os.path.abspath(DROVER)
        launcher.write_text(f'#!/bin/sh\ncase $1 in __complete|completion) exec "{real}" "$@";; esac\n'
                            'IFS="|"; echo "GOT<$*>"\n')
        launcher.chmod(0o755)
        (self.dir / "my.nomad.hcl").touch()
        env = dict(self.agent.env, NOMAD_ADDR=self.agent.address, PATH=f"{self.dir}:{os.environ['PATH']}",
                   TMPDIR=str(self.dir))
        # Without this directory, fish would parse all man pages to generate completions.
        (self.dir / ".local/share/fish/generated_completions").mkdir(parents=True)
        terminal = Terminal(self, argv, {k: v for k, v in env.items() if not k.startswith("XDG_")}, self.dir)
        os.write(terminal.fd, f"{setup}; drover ready\n".encode())
        terminal.until("GOT<ready>")
        node = self.agent.get("/v1/nodes")[0]["ID"]
        for typed, wanted in (("allo\tport-f\t", "alloc|port-forward"), ("job status -verb\t", "job|status|-verbose"),
                              ("agent -bootstrap-e\t", "agent|-bootstrap-expect"), ("stop web\t", "stop|website"),
                              ("job status od\t", f"job|status|{ODD_JOB}"), ("node drain \t", f"node|drain|{node[:8]}"),
                              ("alloc logs \t\t", f"alloc|logs|{self.alloc[:8]}|big"),
                              ("job stop -namespace=ot\tsl\t", "job|stop|-namespace=other|sleepers"),
                              ("job run my\t", "job|run|my.nomad.hcl")):
            got = []

            def completed() -> bool:  # retried, since a busy machine can exceed completion's 2 s timeout
                os.write(terminal.fd, f"drover {typed}\n".encode())
                got.append(terminal.until("GOT<(.*)>")[1])
                return got[-1] == wanted or len(got) == 20
            wait_for(typed, completed, seconds=120)
            self.assertEqual(got[-1], wanted)

    def test_bash(self) -> None:
        self.complete_in("bash", ["bash", "--norc"], "source <(drover completion bash)")

    def test_zsh(self) -> None:
        self.complete_in("zsh", ["zsh", "-f"], "autoload compinit; compinit -u -D; source <(drover completion zsh)")

    def test_fish(self) -> None:
        self.complete_in("fish", ["fish", "--private"], "drover completion fish | source")

    def test_completion_is_silent_if_the_agent_is_unreachable(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            address = f"-address=http://127.0.0.1:{silent.getsockname()[1]}"
            self.assertEqual(self.drover("__complete", "status", address, ""), (0, "", ""))
        self.assertEqual(self.drover("__complete", "job", "status", "-address=:::", ""), (0, "", ""))
        self.assertNotIn("__", self.drover("__complete", "")[1] + self.drover("-help")[1])


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main()
