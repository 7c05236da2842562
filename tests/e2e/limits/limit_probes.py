# SPDX-License-Identifier: Apache-2.0
"""Sends input of each kind to a real agent. Each probe returns the error, or "" if the input was accepted."""
import contextlib
import http.client
import itertools
import json
import resource
import socket
import socketserver
import struct
import subprocess
import threading
import urllib.parse
from typing import Any

from drover import DEADLINE, Agent, ApiError, job, task, wait_for
from ports import free_ports

NO_RETRY: dict[str, Any] = {"RestartPolicy": {"Attempts": 0, "Mode": "fail"},
                            "ReschedulePolicy": {"Attempts": 0, "Unlimited": False}}
UPGRADE = "Host: localhost\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def unknown_fields(size: int, each: int) -> bytes:
    """Returns a valid protobuf message of exactly `size` bytes, in fields of about `each` bytes."""
    def field(total: int) -> bytes:
        length = total - 2 - len(varint(total - 4))
        return varint(1000 << 3 | 2) + varint(length) + bytes(length)
    message = field(each) * (size // each - 1) + field(each + size % each)
    assert len(message) == size
    return message


class Peer(socketserver.ThreadingTCPServer):
    """Plays a checked task, an artifact server and a registry. Gives every request the same response."""
    daemon_threads = True
    response = ""

    def finish_request(self, request: Any, client_address: Any) -> None:
        with contextlib.suppress(OSError):
            plain = request.recv(65536)[:1].isalpha()
            request.sendall(self.response.encode() if plain else b"HTTP/1.1 400 Bad Request\r\n\r\n")


class Probes:
    agent: Agent

    def start(self, cleanup: contextlib.ExitStack) -> None:
        files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        self.dns_port, = free_ports(1)
        self.agent = Agent(f'discovery {{\n dns = "127.0.0.1:{self.dns_port}"\n}}\n')
        cleanup.callback(self.agent.destroy)
        self.agent.start()
        self.names = (f"j{number}" for number in itertools.count())
        self.peer = cleanup.enter_context(Peer(("127.0.0.1", 0), socketserver.BaseRequestHandler))
        threading.Thread(target=self.peer.serve_forever, daemon=True).start()
        cleanup.callback(self.peer.shutdown)
        self.agent.run_job(job("idle", [task()]))
        self.alloc_id = self.agent.wait_running("idle", 1)[0]["ID"]

    # The HTTP server

    def api(self, path: str, body: Any = None) -> str:
        try:
            response = self.agent.request("GET" if body is None else "PUT", path, body, timeout=DEADLINE)
        except ApiError as error:
            return str(error)
        return str(response.get("Error", "") if isinstance(response, dict) else "")

    def connect(self, port: int = 0, source: str = "127.0.0.1") -> socket.socket:
        return socket.create_connection(("127.0.0.1", port or self.agent.http), DEADLINE, (source, 0))

    @staticmethod
    def exchange(connection: socket.socket, request: str) -> str:
        with contextlib.suppress(ConnectionError):  # the agent may refuse before it has read everything
            connection.sendall(request.encode())
        with http.client.HTTPResponse(connection) as response:
            response.begin()
            body = response.read()
            return "" if response.status in (101, 200, 404) else f"HTTP {response.status}: {body!r}"

    def raw(self, request: str) -> str:
        with self.connect() as connection:
            return self.exchange(connection, request)

    def upgrade(self) -> str:
        """Returns the request line and headers that begin an exec session."""
        return (f"GET /v1/client/allocation/{self.alloc_id}/exec?task=t&command=%5B%22cat%22%5D HTTP/1.1\r\n"
                f"{UPGRADE}Sec-WebSocket-Key: {'A' * 22}==\r\n")

    def websocket(self, size: int, frame_bytes: int) -> str:
        message = b'{"stdin": {"close": true}}'.ljust(size)
        with self.connect() as connection, contextlib.suppress(ConnectionError):
            assert not self.exchange(connection, self.upgrade() + "\r\n")
            for at in range(0, size, frame_bytes):
                piece = message[at:at + frame_bytes]
                length = bytes([128 | len(piece)]) if len(piece) < 126 else struct.pack("!BQ", 255, len(piece))
                connection.sendall(bytes([(at + frame_bytes >= size) << 7 | (at == 0)]) + length + bytes(4) + piece)
            received = b""
            while more := connection.recv(65536):
                if b'"exited":true' in (received := received + more):
                    return ""
        return "closed"

    def connections(self, count: int, per_address: int) -> str:
        with contextlib.ExitStack() as stack:
            opened = [stack.enter_context(self.connect(source=f"127.1.0.{1 + number // per_address}"))
                      for number in range(count)]
            error = self.exchange(opened[-1], "GET /v1/regions HTTP/1.1\r\n\r\n")
            for connection in opened:
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_WR)
                    connection.recv(1)  # returns once the agent has closed its end
        return error

    # The other listeners

    def dns(self, size: int) -> str:
        query = struct.pack("!5H", 0, 1, 0, 0, 0) + b"\x03web\x07service\x06consul\0\0\x01\0\x01"
        with socket.socket(type=socket.SOCK_DGRAM) as connection:
            connection.settimeout(DEADLINE)
            for packet in ((b"11" + query).ljust(size, b"\0"), b"22" + query):  # answered in order
                connection.sendto(packet, ("127.0.0.1", self.dns_port))
            return "" if connection.recv(4096).startswith(b"11") else "dropped"

    def gossip(self, size: int, each: int) -> str:
        with self.connect(self.agent.serf) as connection:
            with contextlib.suppress(ConnectionError):
                connection.sendall(struct.pack("!I", size) + b"drvg\1\0" + unknown_fields(size - 6, each - 6))
            response = connection.recv(4096).decode(errors="replace")
        return "" if 'is for pool ""' in response else response  # that refusal comes after parsing

    def rpc(self, size: int, each: int) -> str:
        client = ("import grpc, sys; grpc.insecure_channel(sys.argv[1])"
                  ".unary_unary('/drover.cluster.Job/List')(sys.stdin.buffer.read())")
        return subprocess.run(["/usr/bin/python3", "-c", client, f"127.0.0.1:{self.agent.rpc}"], check=False,
                              input=unknown_fields(size, each), capture_output=True).stderr.decode()

    # Jobs

    def validate(self, task_fields: Any = None, **fields: Any) -> str:
        return self.api("/v1/validate/job", {"Job": job("j", [task(**task_fields or {})], "batch") | fields})

    def parse(self, source: str) -> str:
        return self.api("/v1/jobs/parse", {"JobHCL": 'job "j" {}\n' + source})

    def evaluate(self, expression: str) -> str:
        return self.parse(f"locals {{\n a = {expression}\n}}\n")

    def filter(self, expression: str, text: str = "") -> str:
        self.agent.run_job(job("filtered", [task()], count=0) | {"Meta": {"a": text}})
        return self.api("/v1/jobs?prefix=filtered&filter=" + urllib.parse.quote(expression))

    def dispatch(self, query: str = "", **request: Any) -> str:
        self.agent.run_job(job("parent", [task()], "batch", 0)
                           | {"ParameterizedJob": {"MetaOptional": list(request.get("Meta", ()))}})
        return self.api("/v1/job/parent/dispatch" + query, request)

    def scale(self, events: int = 1, **request: Any) -> str:
        """Records an event in each of `events` groups of a new job."""
        name = next(self.names)
        self.agent.run_job(job(name, []) | {"TaskGroups": [{"Name": f"g{number}", "Count": 0, "Tasks": [task()]}
                                                           for number in range(events)]})
        error = "".join(self.api(f"/v1/job/{name}/scale", {"Target": {"Group": f"g{number}"}, **request})
                        for number in range(events))
        return error or "dropped" * ("was dropped" in json.dumps(self.agent.get(f"/v1/job/{name}/scale")))

    def store(self, size: int, jobs: int) -> str:
        """Stores jobs in a new namespace with a quota of 4 MiB."""
        name = next(self.names)
        self.agent.put("/v1/quota", {"Name": name, "Limits": [{"Region": "global", "RegionLimit": {"StoredMB": 4}}]})
        self.agent.put("/v1/namespace", {"Name": name, "Quota": name})
        large = task(Templates=[{"EmbeddedTmpl": "a" * (size // jobs), "DestPath": "local/a"}])
        return "".join(self.api("/v1/jobs", {"Job": job(f"j{number}", [large], count=0) | {"Namespace": name}})
                       for number in range(jobs))

    # Tasks

    def run(self, **fields: Any) -> str:
        name = next(self.names)
        if error := self.api("/v1/jobs", {"Job": job(name, [task(args=("0",), **fields)], "batch", **NO_RETRY)}):
            return error
        alloc, = self.wait(lambda: [one for one in self.agent.allocs(name)
                                    if one["ClientStatus"] in ("complete", "failed")])
        state = alloc["TaskStates"]["t"]
        return "\n".join(event["DisplayMessage"] for event in state["Events"]) if state["Failed"] else ""

    def wait(self, condition: Any) -> Any:
        def while_alive() -> Any:
            assert self.agent.process and self.agent.process.poll() is None, self.agent.log()[-3000:]
            return condition()
        return wait_for("the outcome", while_alive)

    def render(self, *texts: str) -> str:
        return self.run(Templates=[{"EmbeddedTmpl": text, "DestPath": f"local/{number}"}
                                   for number, text in enumerate(texts)])

    def artifact(self, response: str) -> str:
        self.peer.response = response
        source = f"http://127.0.0.1:{self.peer.server_address[1]}/{next(self.names)}"
        return self.run(Artifacts=[{"GetterSource": source}])

    def pull(self, response: str, expected: str) -> str:
        """The pull always fails. Its error contains `expected` if the response was parsed."""
        self.peer.response = response
        error = self.run(driver="oci", Config={"image": f"127.0.0.1:{self.peer.server_address[1]}/{next(self.names)}"})
        return "" if expected in error else error

    def check(self, response: str) -> str:
        self.peer.response = response
        name = next(self.names)
        check = {"Type": "http", "Path": "/", "Interval": 60 * 10**9, "Timeout": 50 * 10**9}
        self.agent.run_job(job(name, [task()],
                               Networks=[{"ReservedPorts": [{"Label": "p", "Value": self.peer.server_address[1]}]}],
                               Services=[{"Name": name, "Provider": "nomad", "Address": "127.0.0.1", "PortLabel": "p",
                                          "Checks": [check]}]))
        path = f"/v1/client/allocation/{self.wait(lambda: self.agent.allocs(name))[0]['ID']}/checks"
        result, = self.wait(lambda: [one for one in (self.agent.get(path) or {}).values()
                                     if one["Status"] != "pending"])
        self.agent.delete(f"/v1/job/{name}")
        self.agent.wait_status(name, "complete")
        return "" if result["Status"] == "success" else str(result["Output"])
