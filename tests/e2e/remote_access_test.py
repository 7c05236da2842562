# SPDX-License-Identifier: Apache-2.0
"""`alloc port-forward` and `alloc cp` with real tasks and ACLs, through a server that forwards to the client."""
import base64
import hashlib
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from drover import Agent, job, task, wait_for

# Echoes its input, and appends the input's SHA-256 at EOF.
ECHO = """
import hashlib, os, socketserver
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        seen = hashlib.sha256()
        while piece := self.request.recv(65536):
            seen.update(piece)
            self.request.sendall(piece)
        self.request.sendall(seen.digest())
server = socketserver.ThreadingTCPServer((os.environ.get("NOMAD_IP_echo", "127.0.0.1"), PORT), Echo)
open(os.environ["NOMAD_ALLOC_DIR"] + "/data/port", "w").write(str(server.server_address[1]))
server.serve_forever()
"""
ACL = "acl { enabled = true }\n"


def echoed(port: int, sent: bytes) -> bytes:
    with socket.create_connection(("127.0.0.1", port), timeout=60) as peer, ThreadPoolExecutor(1) as pool:
        def send() -> None:
            peer.sendall(sent)
            peer.shutdown(socket.SHUT_WR)
        pool.submit(send)
        return b"".join(iter(lambda: peer.recv(65536), b""))


def exec_with_handshake(agent: Any, alloc: str, token: str) -> str:
    """Runs `cat` like a Nomad web client, which sends input right after the token message. Returns the output, or the
    close frame's code and reason."""
    with socket.create_connection(("127.0.0.1", agent.http), 60) as peer, peer.makefile("rb") as answer:
        peer.sendall(f"GET /v1/client/allocation/{alloc}/exec?task=t&ws_handshake=true&command=%5B%22/bin/cat%22%5D "
                     "HTTP/1.1\r\nHost: agent\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                     f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode())
        while answer.readline().strip():
            pass
        texts = [json.dumps(message).encode() for message in (
            {"version": 1, "auth_token": token}, {"stdin": {"data": "aGVsbG8="}}, {"stdin": {"close": True}})]
        peer.sendall(b"".join(bytes([0x81, 0x80 + len(text), 0, 0, 0, 0]) + text for text in texts))
        said = b""
        while True:
            kind, size = answer.read(2)
            body = answer.read(size)
            if kind == 0x88:
                return f"{int.from_bytes(body[:2], 'big')} {body[2:].decode()}"
            message = json.loads(body)
            said += base64.b64decode(message.get("stdout", {}).get("data", ""))
            if message.get("exited"):
                return said.decode()


class RemoteAccess(unittest.TestCase):
    server: Any
    node: Any
    root: str
    host: str  # allocation IDs: `host` uses the host network, `own` a network namespace
    own: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Agent(ACL + 'server { heartbeat_grace = "1h" }', client=False)
        cls.addClassCleanup(cls.server.destroy)
        cls.server.start(ready=False)
        made = wait_for("bootstrap", lambda: cls.server.cli("acl", "bootstrap", "-json", ok=False).stdout)
        cls.root = json.loads(made)["SecretID"]
        cls.node = cls.start_node("dc1", "")
        cls.addClassCleanup(cls.node.destroy)
        serve = ECHO.replace("PORT", 'int(os.environ["NOMAD_PORT_echo"])')
        cls.submit(job("host", [task("t", command="/usr/bin/python3", args=["-c", serve], User="nobody",
                                     Resources={"CPU": 1, "MemoryMB": 200})],
                       Networks=[{"DynamicPorts": [{"Label": "echo"}, {"Label": "idle"}]}]))
        cls.submit(job("own", [task("t", "exec", "/usr/bin/python3", ["-c", ECHO.replace("PORT", "7000")],
                                    Resources={"CPU": 1, "MemoryMB": 200})], Networks=[{"Mode": "none"}]))
        cls.host, cls.own = cls.serving("host"), cls.serving("own")

    @classmethod
    def start_node(cls, datacenter: str, more: str) -> Any:
        node = Agent(f'{ACL}datacenter = "{datacenter}"\n{more}', server=False,
                     servers=[f"127.0.0.1:{cls.server.rpc}"])
        os.chmod(node.dir, 0o755)
        return node.start(ready=False)

    @classmethod
    def cli(cls, *args: str, token: str = "", ok: bool = True) -> Any:
        return cls.server.cli(*args, ok=ok, env={"NOMAD_TOKEN": token or cls.root})

    @classmethod
    def submit(cls, spec: "dict[str, Any]") -> None:
        cls.cli("job", "run", "-detach", "-json", cls.server.job_file(json.dumps({"Job": spec}), "job.json"))

    @classmethod
    def running(cls, name: str) -> str:
        def ids() -> "list[str]":
            allocs = json.loads(cls.cli("operator", "api", f"/v1/job/{name}/allocations").stdout)
            return [alloc["ID"] for alloc in allocs if alloc["ClientStatus"] == "running"]
        return str(wait_for(f"{name} runs", ids, every=0.1)[0])

    @classmethod
    def serving(cls, name: str) -> str:
        # Looks up the allocation on every poll, because it may have been rescheduled after a port conflict.
        def listening() -> str:
            alloc = cls.running(name)
            return alloc if Path(cls.node.alloc_dir(alloc), "alloc/data/port").read_text() else ""
        return str(wait_for(f"{name} listens", listening, every=0.1))

    def setUp(self) -> None:
        self.here = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.there = Path(self.node.alloc_dir(self.host))
        self.file = self.here / "file"
        self.file.write_text("text")

    def refused(self, why: str, *args: str, token: str = "") -> None:
        done = self.cli("alloc", *args, ok=False, token=token)
        self.assertEqual(done.returncode, 1, args)
        self.assertIn(why, done.stderr)

    def forward(self, *args: str) -> "list[int]":
        said = self.here / "said"
        with said.open("w") as out:
            process = subprocess.Popen([self.server.program, "alloc", "port-forward", *args], stdout=out, stderr=out,
                                       env=dict(self.server.env, NOMAD_ADDR=self.server.address, NOMAD_TOKEN=self.root))
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        wait_for("its ports", lambda: said.read_text().count("Forwarding") == len(args) - 1 or process.poll())
        self.assertIsNone(process.poll(), said.read_text())
        return [int(port) for port in re.findall(r"127\.0\.0\.1:(\d+) to", said.read_text())]

    def test_concurrent_and_half_closed_connections(self) -> None:
        number = (self.there / "alloc/data/port").read_text()
        by_label, by_number, idle = self.forward(self.host[:8], "echo", f"0:{number}", "idle")
        with self.assertRaises(ConnectionResetError), socket.create_connection(("127.0.0.1", idle), 60) as peer:
            peer.recv(1)
        wait_for("the reason", lambda: "Connection refused" in (self.here / "said").read_text())
        cases = [(by_label, os.urandom(1_000_000)), (by_number, b"short"), (by_label, b"")]
        with socket.create_connection(("127.0.0.1", by_label), 60), ThreadPoolExecutor(3) as pool:
            for (_, sent), got in zip(cases, pool.map(lambda case: echoed(*case), cases)):
                self.assertTrue(got == sent + hashlib.sha256(sent).digest(), f"{len(got)} bytes for {len(sent)}")

    def test_the_loopback_of_its_own_network(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as of_the_node:
            inside, outside = self.forward(self.own, "0:7000", f"0:{of_the_node.getsockname()[1]}")
            self.assertEqual(echoed(inside, b"hello")[:5], b"hello")
            with self.assertRaises(ConnectionResetError), socket.create_connection(("127.0.0.1", outside), 60) as peer:
                peer.recv(1)

    def test_only_allocated_ports_are_forwarded(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as of_the_node:
            port = of_the_node.getsockname()[1]
            self.refused(f'has no port "{port}"; it has echo (', "port-forward", self.host, f"0:{port}")
            self.refused("Address already in use", "port-forward", "-job", "host", f"{port}:echo")
        self.refused('found "x:echo"', "port-forward", self.host, "x:echo")

    def test_a_tree_is_uploaded_and_downloaded(self) -> None:
        tree, data = self.here / "tree", os.urandom(300_000)
        (tree / "deep/empty").mkdir(parents=True)
        (tree / "deep/a b").write_bytes(data)
        (tree / "deep/a b").chmod(0o4750)
        (tree / "nothing").touch()
        (tree / "link").symlink_to(self.file)
        self.assertIn("Skipped", self.cli("alloc", "cp", str(tree), f"{self.host}:t/local").stderr)
        local = self.there / "t/local"
        self.assertEqual((local / "tree/deep/a b").stat().st_mode & 0o7777, 0o750)
        self.assertEqual({path.owner() for path in local.rglob("*")}, {"nobody"})
        (local / "tree/out").symlink_to(self.file)
        self.assertIn("Skipped", self.cli("alloc", "cp", "-job", "host:t/local/tree", f"{self.here}/back").stderr)
        back = self.here / "back"
        self.assertEqual(sorted(str(path.relative_to(back)) for path in back.rglob("*")),
                         ["deep", "deep/a b", "deep/empty", "nothing"])
        self.assertTrue((back / "deep/a b").read_bytes() == data)

    def test_the_task_reads_an_upload(self) -> None:
        self.file.chmod(0o644)
        self.cli("alloc", "cp", str(self.file), f"{self.own}:t/local/new/")
        self.assertEqual(self.cli("alloc", "exec", "-i=false", self.own, "/bin/cat", "/local/new/file").stdout, "text")

    def test_uploads_stay_in_their_directories(self) -> None:
        outside, data = self.here / "outside", self.there / "alloc/data"
        outside.mkdir()
        (outside / "kept").write_text("kept")
        for path in ("t/secrets/x", "alloc/logs/x", "x", "t/local/../secrets/x", "other/local/x"):
            self.refused("expected a path beneath alloc/data", "cp", str(self.file), f"{self.host}:{path}")
        (data / "way").symlink_to(outside)
        self.refused("found a symbolic link", "cp", str(self.file), f"{self.host}:alloc/data/way/x")
        (data / "mounted").mkdir()
        subprocess.run(["mount", "--bind", outside, data / "mounted"], check=True)
        self.addCleanup(lambda: subprocess.run(["umount", "-l", data / "mounted"], check=True))
        self.refused("found a mount", "cp", str(self.file), f"{self.host}:alloc/data/mounted/x")
        (data / "soft").symlink_to(outside / "kept")
        os.link(outside / "kept", data / "hard")
        for name in ("soft", "hard"):
            self.cli("alloc", "cp", str(self.file), f"{self.host}:alloc/data/{name}")
            self.assertEqual((data / name).read_text(), "text")
        self.assertEqual([(path.name, path.read_text()) for path in outside.iterdir()], [("kept", "kept")])

    def test_a_file_arrives_whole_or_not_at_all(self) -> None:
        os.truncate(self.file, 2**30 + 1)
        self.refused("the upload limit is 1073741824", "cp", str(self.file), f"{self.host}:alloc/tmp/")
        self.refused("expected 0 bytes, got", "cp", "/proc/self/status", f"{self.host}:alloc/tmp/")
        os.truncate(self.file, 2**30)
        with subprocess.Popen([self.server.program, "alloc", "cp", self.file, f"{self.host}:alloc/tmp/"], env=dict(
                self.server.env, NOMAD_ADDR=self.server.address, NOMAD_TOKEN=self.root)) as copy:
            try:
                wait_for("its beginning", lambda: os.listdir(self.there / "alloc/tmp"))
            finally:
                copy.kill()
        wait_for("nothing left of it", lambda: not os.listdir(self.there / "alloc/tmp"))

    def test_downloads_follow_no_link_in_the_destination(self) -> None:
        (self.there / "t/tmp/sub").mkdir()
        (self.there / "t/tmp/sub/x").write_text("of the task")
        (self.there / "t/tmp/a").write_text("of the task")
        for name in ("tmp", "outside"):
            (self.here / name).mkdir()
        (self.here / "tmp/sub").symlink_to(self.here / "outside")
        (self.here / "tmp/a").symlink_to(self.file)
        self.refused('open directory "sub" in the destination', "cp", f"{self.host}:t/tmp", str(self.here))
        self.assertEqual((os.listdir(self.here / "outside"), self.file.read_text(), (self.here / "tmp/a").read_text()),
                         ([], "text", "of the task"))

    def token(self, name: str, *rights: str) -> str:
        rules = f'namespace "default" {{ capabilities = {json.dumps(["read-job", "list-jobs", *rights])} }}'
        self.cli("acl", "policy", "apply", name, self.server.job_file(rules, "policy.hcl"))
        return str(json.loads(self.cli("acl", "token", "create", "-policy", name, "-json").stdout)["SecretID"])

    def test_required_capabilities(self) -> None:
        reader, executor = self.token("reader", "read-fs"), self.token("executor", "alloc-exec")
        for token, alloc in ((reader, self.own), (executor, self.host)):  # raw_exec needs alloc-node-exec
            self.refused("403", "port-forward", alloc, "echo", token=token)
            self.refused("403", "cp", str(self.file), f"{alloc}:alloc/data/", token=token)
        self.cli("alloc", "cp", str(self.file), f"{self.own}:alloc/data/", token=executor)
        self.cli("alloc", "cp", f"{self.own}:alloc/data/file", f"{self.here}/copy", token=reader)
        self.assertEqual((self.here / "copy").read_text(), "text")
        for route in ("port-forward?port=echo", "upload?path=t/local/x"):
            path = f"/v1/client/allocation/{self.host}/{route}"
            done = self.cli("operator", "api", f"{path}&task=other", token=executor, ok=False)
            self.assertIn("unexpected task parameter", done.stdout + done.stderr)
            done = self.cli("operator", "api", "-H", "Origin: http://elsewhere.invalid", path, ok=False)
            self.assertIn("origin not allowed", done.stdout + done.stderr)

    def test_an_exec_whose_token_is_in_its_first_message(self) -> None:
        executor = self.token("executor", "alloc-exec")
        for agent in (self.node, self.server):
            self.assertEqual(exec_with_handshake(agent, self.own, executor), "hello")
            for alloc, token in ((self.own, ""), (self.host, executor)):
                self.assertEqual(exec_with_handshake(agent, alloc, token), "1008 Permission denied")
            self.assertRegex(exec_with_handshake(agent, self.own, "two\r\nlines"), "^1008 .*expected a token")
            self.assertNotIn(executor, agent.log())

    def test_a_node_without_remote_exec(self) -> None:
        node = self.start_node("closed", "client { disable_remote_exec = true }")
        self.addCleanup(node.destroy)
        self.submit(dict(job("closed", [task()]), Datacenters=["closed"]))
        alloc = self.running("closed")
        self.refused("disable_remote_exec", "port-forward", alloc, "echo")
        self.refused("disable_remote_exec", "cp", str(self.file), f"{alloc}:alloc/data/")
        node.kill9()
        self.refused("cannot reach the agent of node", "logs", alloc)
        done = self.cli("top")
        self.assertRegex(done.stdout, r"default +host +t ")
        self.assertIn("No usage data for 1 of 3 allocations", done.stderr)


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main()
