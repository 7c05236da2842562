# SPDX-License-Identifier: Apache-2.0
"""Artifacts from object storage that throttles, fails or denies access."""
import collections
import hashlib
import http.server
import json
import threading
import unittest
import urllib.parse
import uuid
from pathlib import Path
from typing import Any

from drover import Agent, job, task, wait_for
from fake_cloud import FakeCloud

Reply = tuple[int, str, dict[str, str]]
SECRET = "planted-secret"
KEYS = {"aws_access_key_id": "id", "aws_access_key_secret": SECRET}
FOLDER = {f"dir/{number:02}": str(number) for number in range(25)}
OBJECTS = {**FOLDER, "file": "content", "SUMS": hashlib.sha256(b"content").hexdigest() + "  file\n"}
GCS = "gcs::https://www.googleapis.com/storage/v1/b"


def s3_error(status: int, code: str, message: str = "", region: str = "") -> Reply:
    return (status, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>",
            {"x-amz-bucket-region": region} if region else {})


def gcs_error(status: int, message: str, headers: dict[str, str] | None = None) -> Reply:
    return status, json.dumps({"error": {"message": message}}), headers or {}


class Storage(http.server.ThreadingHTTPServer):
    """Serves OBJECTS as bucket "b" of S3 and GCS. A key's `faults` come first; listings have the key ""."""
    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.faults: dict[str, list[Reply]] = {}
        self.sent: collections.Counter[str] = collections.Counter()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def reply(self, target: str, condition: str) -> Reply:
        url = urllib.parse.urlsplit(target)
        key = urllib.parse.unquote(url.path.removeprefix("/storage/v1/b/b/o").removeprefix("/b").lstrip("/"))
        if self.faults.get(key):
            return self.faults[key].pop(0)
        if not key:
            keys = [name for name in OBJECTS if name.startswith(urllib.parse.parse_qs(url.query)["prefix"][0])]
            if url.path.startswith("/storage"):
                return 200, json.dumps({"items": [{"name": name, "generation": "1"} for name in keys]}), {}
            contents = "".join(f"<Contents><Key>{name}</Key><ETag>1</ETag></Contents>" for name in keys)
            return 200, f"<ListBucketResult>{contents}</ListBucketResult>", {}
        if key not in OBJECTS:
            return s3_error(404, "NoSuchKey")
        if condition == "unquoted":
            return 304, "", {}
        self.sent[key] += 1
        return 200, OBJECTS[key], {"ETag": "unquoted"}


class Handler(http.server.BaseHTTPRequestHandler):
    server: Storage

    def do_GET(self) -> None:  # noqa: N802
        status, body, headers = self.server.reply(self.path, self.headers.get("If-None-Match", ""))
        self.send_response(status)
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass


class ArtifactFaults(unittest.TestCase):
    agent: Agent
    storage: Storage
    s3: str

    @classmethod
    def setUpClass(cls) -> None:
        cls.storage = Storage()
        cls.addClassCleanup(cls.storage.shutdown)
        cls.s3 = f"s3::{cls.storage.url}/b"
        cloud = FakeCloud()
        cls.addClassCleanup(cloud.close)
        cls.agent = Agent(env={**cloud.environment, "STORAGE_EMULATOR_HOST": cls.storage.url})
        cls.addClassCleanup(cls.agent.destroy)
        cls.agent.start()

    def fetch(self, source: str, faults: dict[str, list[Reply]], status: str = "complete", restarts: int = 0,
              options: dict[str, str] | None = None) -> str:
        """Runs a task with the artifact, checks its status, and returns its events."""
        self.storage.faults = faults
        self.storage.sent.clear()
        name = str(uuid.uuid4())
        artifact = {"GetterSource": source, "GetterOptions": options}
        self.agent.run_job(job(name, [task(command="/bin/true", args=(), Artifacts=[artifact])], kind="batch",
                               RestartPolicy={"Attempts": restarts, "Delay": 10**7, "Mode": "fail"},
                               ReschedulePolicy={"Attempts": 0}))
        [alloc] = wait_for("the task's end", lambda: [
            alloc for alloc in self.agent.allocs(name) if alloc["ClientStatus"] in ("complete", "failed")])
        self.directory = Path(self.agent.alloc_dir(alloc["ID"]))
        events = "\n".join(event["DisplayMessage"] for event in alloc["TaskStates"]["t"]["Events"])
        self.assertEqual(alloc["ClientStatus"], status, events)
        self.assertNotIn(SECRET, events + self.agent.log())
        return events

    def assert_folder_was_sent_once(self) -> None:
        self.assertEqual({f"dir/{path.name}": path.read_text() for path in (self.directory / "t/local").iterdir()},
                         FOLDER)
        self.assertEqual(self.storage.sent, dict.fromkeys(FOLDER, 1))

    def test_a_throttled_object_of_a_prefix_uses_no_restart(self) -> None:
        events = self.fetch(f"{self.s3}/dir", {"dir/12": [s3_error(503, "SlowDown", "Reduce your rate")]},
                            options=KEYS)
        self.assertRegex(events, r"retrying in \d+ms: dir/12: bad response code: 503: SlowDown: Reduce your rate")
        self.assert_folder_was_sent_once()

    def test_a_failed_listing_uses_no_restart(self) -> None:
        self.fetch(f"{self.s3}/dir/", {"": [s3_error(500, "InternalError")]})

    def test_a_throttled_gcs_object_uses_no_restart(self) -> None:
        events = self.fetch(f"{GCS}/file", {"file": [gcs_error(429, "busy", {"Retry-After": "1"})]})
        self.assertIn("retrying in 1s: file: bad response code: 429: busy", events)

    def test_a_prefix_keeps_its_progress_across_a_task_restart(self) -> None:
        for bucket in self.s3, GCS:
            with self.subTest(bucket):
                self.fetch(f"{bucket}/dir/", {"dir/12": [s3_error(403, "AccessDenied")]}, restarts=1)
                self.assert_folder_was_sent_once()

    def test_a_failed_task_leaves_no_staged_objects(self) -> None:
        self.fetch(f"{self.s3}/dir/", {"dir/12": [s3_error(403, "AccessDenied")]}, "failed")
        wait_for("an empty staging directory", lambda: not any((self.directory.parent / ".artifacts").iterdir()))

    def test_errors_quote_the_service(self) -> None:
        for source, fault, expected in (
                (self.s3, s3_error(403, "AccessDenied", "no kms:Decrypt"), "403: AccessDenied: no kms:Decrypt"),
                (self.s3, s3_error(400, "ExpiredToken"), "400: ExpiredToken"),
                (self.s3, s3_error(301, "PermanentRedirect", region="eu-west-3"), "is in region eu-west-3"),
                (GCS, gcs_error(400, "requester pays"), "400: requester pays")):
            with self.subTest(expected):
                events = self.fetch(f"{source}/denied", {"denied": [fault]}, "failed")
                self.assertIn(expected, events)
                self.assertNotIn("no object or folder", events)

    def test_checksum_file_in_the_options(self) -> None:
        self.fetch(f"{self.storage.url}/b/file", {"SUMS": [(503, "", {})]},
                   options={"checksum": f"file:{self.storage.url}/b/SUMS"})

    def test_checksum_file_in_a_bucket(self) -> None:
        query = urllib.parse.urlencode({"checksum": f"file:{self.s3}/SUMS?{urllib.parse.urlencode(KEYS)}"})
        self.assertIn(f'checksum file "{self.s3}/SUMS": bad response code: 403: AccessDenied',
                      self.fetch(f"{self.s3}/file?{query}", {"SUMS": [s3_error(403, "AccessDenied")]}, "failed"))
        self.assertIn("checksum mismatch", self.fetch(f"{self.s3}/file?{query}", {"SUMS": [(200, "0" * 64, {})]},
                                                      "failed"))
        self.fetch(f"{self.s3}/file?{query}", {})

    def test_a_cached_copy_with_an_unquoted_etag_is_reused(self) -> None:
        source = f"{self.storage.url}/b/dir/00"
        self.fetch(source, {})
        self.fetch(source, {})
        self.assertEqual(self.storage.sent, {})
        self.fetch(source, {"dir/00": [s3_error(503, "SlowDown")]})
        self.assertEqual(self.storage.sent, {})


if __name__ == "__main__":
    unittest.main()
