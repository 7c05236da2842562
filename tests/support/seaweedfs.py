# SPDX-License-Identifier: Apache-2.0
"""A real S3 server on the loopback interface."""
import json
import socket
import subprocess
import unittest
import urllib.parse
from pathlib import Path

from external_server import ExternalServer
from ports import free_ports
from require import require_program


class SeaweedFS(ExternalServer):
    """Serves `objects` ("bucket/key": content) at `http` and `https`, to requests signed with one of `keys`."""

    def __init__(self, test: unittest.TestCase, keys: dict[str, str], objects: dict[str, bytes]) -> None:
        super().__init__(test, "weed", {"Content-Type": "application/octet-stream"})
        names = ("s3.port", "s3.port.https", "s3.port.grpc", "master.port", "master.port.grpc", "volume.port",
                 "volume.port.grpc", "filer.port.grpc")
        ports = dict(zip(names, free_ports(len(names))))
        for service in ("s3", "master", "volume", "filer"):  # no flag moves these sockets
            path = Path(f"/tmp/seaweedfs-{service}-grpc-{ports[service + '.port.grpc']}.sock")
            test.addCleanup(path.unlink, missing_ok=True)
        self.http, self.https = f"http://127.0.0.1:{ports['s3.port']}", f"https://127.0.0.1:{ports['s3.port.https']}"
        self.certificate = str(self.dir / "cert.pem")
        subprocess.run([require_program("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", self.certificate],
                       cwd=self.dir, check=True, capture_output=True)
        (self.dir / "s3.json").write_text(json.dumps({"identities": [
            {"name": key, "credentials": [{"accessKey": key, "secretKey": secret}], "actions": ["Read", "List"]}
            for key, secret in keys.items()]}))

        def listening() -> bool:
            for port in (self.port, ports["s3.port"], ports["s3.port.https"]):
                socket.create_connection(("127.0.0.1", port)).close()
            return True
        self.spawn(["server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
                    f"-filer.port={self.port}", "-filer.localSocket=filer.sock", "-filer.saveToFilerLimit=65536",
                    "-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
                    "-s3.key.file=key.pem", "-s3.cert.file=cert.pem",
                    *(f"-{name}={port}" for name, port in ports.items())], listening)
        for name, content in objects.items():
            self.put("/buckets/" + urllib.parse.quote(name), content)
