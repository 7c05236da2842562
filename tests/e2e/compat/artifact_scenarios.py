# SPDX-License-Identifier: Apache-2.0
"""Artifacts from web servers and object storage."""
import gzip
import http.server
import io
import json
import tarfile
import threading
import urllib.parse
from pathlib import Path
from typing import Any

from drover import wait_for
from fake_cloud import ROLE_KEY, ROLE_SECRET, FakeCloud
from scenario import Scenario, differs, jobspec
from seaweedfs import SeaweedFS


def tar(file: str, link: str = "") -> bytes:
    """Returns an archive with a file that contains its own name, and optionally an absolute symbolic link."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        entry = tarfile.TarInfo(file)
        entry.size = len(file)
        archive.addfile(entry, io.BytesIO(file.encode()))
        if link:
            entry = tarfile.TarInfo(link)
            entry.type, entry.linkname = tarfile.SYMTYPE, "/usr/bin/python3"
            archive.addfile(entry)
    return out.getvalue()


FILES = {
    "/": b"page",
    "/encoded": gzip.compress(b"decoded"),
    "/nested.tar": tar("dir/only"),
    "/venv.tar": tar("config", link="python"),
    # Google Cloud Storage: the listing, and the object in the JSON and XML APIs.
    "/storage/v1/b/bucket/o": b'{"items": [{"name": "object"}]}',
    "/storage/v1/b/bucket/o/object": b"from gcs",
    "/bucket/object": b"from gcs",
}


class Files(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:  # noqa: N802
        content = FILES[urllib.parse.urlsplit(self.path).path]
        self.send_response(200)
        self.send_header("Content-Length", str(len(content)))
        if self.path == "/encoded":
            self.send_header("Content-Encoding", "gzip")
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass


class Artifacts(Scenario):
    def configure(self, config: str) -> str:
        web = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Files))
        threading.Thread(target=web.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(web.shutdown)
        self.web = f"http://127.0.0.1:{web.server_port}"
        self.s3 = SeaweedFS(self, {"job": "secret", ROLE_KEY: ROLE_SECRET}, {"bucket/dir/key": b"from s3"})
        cloud = FakeCloud()
        self.addCleanup(cloud.close)
        environment = {**cloud.environment, "AWS_ENDPOINT_URL_S3": self.s3.https, "STORAGE_EMULATOR_HOST": self.web,
                       "SSL_CERT_FILE": self.s3.certificate, "HTTPS_PROXY": self.web, "HTTP_PROXY": self.web}
        self.agent.env.update(environment)
        # Nomad gives the node's credentials to every job; drover needs the operator's permission.
        return config.replace("client {", f"""client {{
  artifact {{
    set_environment_variables        = "{','.join(environment)}"
    filesystem_isolation_extra_paths = ["f:r:{self.s3.certificate}"]
    {differs(nomad="", drover='node_credentials_namespaces = ["*"]')}
  }}""", 1)

    def fetch(self, name: str, source: str, mode: str = "any") -> Path:
        """Runs a job with the artifact, and returns the destination."""
        block = f'artifact {{\n source = {json.dumps(source)}\n destination = "local/out"\n mode = "{mode}"\n}}'
        self.submit(jobspec(name, "true", kind="batch", task=block,
                            group="restart { attempts = 0 }\nreschedule { attempts = 0 }"))
        [alloc] = wait_for("the task's end", lambda: [alloc for alloc in self.agent.allocs(name)
                                                      if alloc["ClientStatus"] in ("complete", "failed")])
        self.assertEqual(alloc["ClientStatus"], "complete",
                         [event["DisplayMessage"] for event in alloc["TaskStates"]["t"]["Events"]])
        return Path(self.agent.alloc_dir(alloc["ID"]), "t/local/out")

    def test_artifact_sources(self) -> None:
        bucket = f"s3::{self.s3.https}/bucket"  # Nomad cannot use s3:// with this host
        for name, source, mode, path, expected in (
                ("url-without-file-name", self.web, "any", "", "page"),
                ("content-encoding", f"{self.web}/encoded", "any", "encoded", "decoded"),
                ("only-file-in-a-directory", f"{self.web}/nested.tar", "file", "", "dir/only"),
                ("absolute-link", f"{self.web}/venv.tar", "any", "config", "config"),
                ("s3-job", f"{bucket}/dir?aws_access_key_id=job&aws_access_key_secret=secret", "any", "key", "from s3"),
                ("s3-instance-role", f"{bucket}/dir/key", "any", "key", "from s3"),
                ("gcs", "gcs::https://www.googleapis.com/storage/v1/bucket/object", "any", "object", "from gcs")):
            with self.subTest(name):
                self.assertEqual((self.fetch(name, source, mode) / path).read_text(), expected)
