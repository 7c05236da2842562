#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Servers reject malformed traffic and agents of other clusters with a reason, and the cluster is undisturbed."""
import contextlib
import os
import socket
import sys
import unittest

from cluster_test import cluster
from drover import Agent, job, task, wait_for
from servers import Server, agree, wait_voters

NOISE = bytes(range(256)) * 40
HTTP2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"


def said(port: int, data: bytes) -> str:
    """Sends the bytes to a TCP port, and returns everything received until the connection closes."""
    answer = b""
    with socket.create_connection(("127.0.0.1", port), timeout=60) as stream, contextlib.suppress(ConnectionError):
        stream.sendall(data)
        while piece := stream.recv(65536):
            answer += piece
    return answer.decode(errors="replace")


class ForeignTraffic(unittest.TestCase):
    def test_a_cluster_is_not_disturbed(self) -> None:
        with cluster() as (servers, _), contextlib.ExitStack() as stack:
            for server in servers:
                server.expect(3, servers)
                server.start(ready=False)
            wait_voters(servers, 3)
            leader = agree(servers)
            term = self.term(leader)

            self.send_noise(leader, stack)
            other = Server("other")
            stack.push(other)
            other.start(ready=False)
            wait_for("it leads itself", lambda: other.leader())
            other.run_job(job("its-own", [task()]))
            refused = other.cli("server", "join", f"127.0.0.1:{leader.serf}", ok=False)
            self.assertEqual(refused.returncode, 1)
            self.assertIn('have states of different clusters in region "global"', refused.stderr)
            client = Agent(server=False, servers=[leader.rpc_address], extra='region = "eu"')
            stack.push(client)
            client.start(ready=False)
            wait_for("it is told why",
                     lambda: 'in region \\"eu\\", but the server is in region \\"global\\"' in client.log())
            self.assertEqual(leader.get("/v1/nodes"), [])

            self.assertEqual(len(leader.cli("server", "members").stdout.splitlines()), 4)
            self.assertEqual((agree(servers), self.term(leader)), (leader, term))
            leader.run_job(job("after", [task()]))
            for server in servers:
                wait_for("it has the job", lambda: server.knows("after"))

    def term(self, server: Server) -> str:
        lines = server.cli("agent-info").stdout.splitlines()
        return str(next(line for line in lines if line.startswith("  term = ")))

    def send_noise(self, server: Server, stack: contextlib.ExitStack) -> None:
        for port in (server.http, server.rpc, server.serf):
            for _ in range(20):  # connections that stall after two bytes
                half = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
                half.send(b"\0P")
            said(port, NOISE)
        self.assertIn("400 Bad Request", said(server.http, NOISE))
        self.assertIn("431 ", said(server.http, b"GET /v1/jobs HTTP/1.1\r\nX: " + b"x" * 4_000_000))
        self.assertIn("413 ", said(server.http, b"PUT /v1/jobs HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n"))
        self.assertIn("not a drover gossip message", said(server.serf, b"GET / HTTP/1.1\r\n\r\n"))
        self.assertIn("not a drover gossip message", said(server.serf, b"\0\0\0\x0ahello hello"))
        self.assertIn("the message is too long", said(server.serf, b"\xff\xff\xff\xff" + NOISE))
        said(server.rpc, HTTP2 + NOISE)
        said(server.rpc, b"GET / HTTP/1.1\r\n\r\n")
        wait_for("its log says so", lambda: "begins with byte 0x47, which is neither TLS nor gRPC" in server.log())
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as datagrams:
            for length in (0, 1, 5, 1400, 10_000):
                datagrams.sendto(NOISE[:length], ("127.0.0.1", server.serf))
        wait_for("its log says so", lambda: "not a drover gossip message" in server.log())


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
