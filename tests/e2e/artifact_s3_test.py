# SPDX-License-Identifier: Apache-2.0
"""Downloads from a real S3 server with the job's credentials, the node's, and none."""
import hashlib
import unittest
import uuid
from pathlib import Path

from drover import Agent, job, task, wait_for
from fake_cloud import ROLE_KEY, ROLE_SECRET, FakeCloud
from seaweedfs import SeaweedFS

PAGED = {f"bucket/many/{number}": b"x" for number in range(1001)}  # a page holds 1,000 objects


class S3(unittest.TestCase):
    def setUp(self) -> None:
        self.s3 = SeaweedFS(self, {"job": "secret", "profile": "secret", ROLE_KEY: ROLE_SECRET},
                            {"bucket/file": b"content", "bucket/a dir/sub/ü+&=.txt": b"escaped",
                             "bucket/empty": b"", **PAGED})
        cloud = FakeCloud()
        self.addCleanup(cloud.close)
        profiles = self.s3.dir / "profiles"
        profiles.write_text("[good]\naws_access_key_id = profile\naws_secret_access_key = secret\n"
                            "[bad]\naws_access_key_id = profile\naws_secret_access_key = wrong\n")
        self.agent = Agent('client {\n artifact {\n node_credentials_namespaces = ["prod"]\n }\n}', env={
            **cloud.environment, "AWS_ENDPOINT_URL_S3": self.s3.http, "AWS_SHARED_CREDENTIALS_FILE": str(profiles),
            "AWS_CA_BUNDLE": self.s3.certificate})
        self.addCleanup(self.agent.destroy)
        self.agent.start().cli("namespace", "apply", "prod")

    def fetch(self, namespace: str, source: str, **options: str) -> str:
        """Returns the concatenated files of the artifact, or the error."""
        name = str(uuid.uuid4())
        artifact = {"GetterSource": source, "GetterOptions": options}
        self.agent.run_job(job(name, [task(command="/bin/true", args=(), Artifacts=[artifact])], kind="batch",
                               RestartPolicy={"Attempts": 0}, ReschedulePolicy={"Attempts": 0})
                           | {"Namespace": namespace})
        [alloc] = wait_for("the task's end", lambda: [
            alloc for alloc in self.agent.get(f"/v1/job/{name}/allocations?namespace={namespace}")
            if alloc["ClientStatus"] in ("complete", "failed")])
        files = Path(self.agent.alloc_dir(alloc["ID"]), "t", "local").rglob("*")
        return "".join([path.read_text() or "(empty)" for path in files if path.is_file()] + [
            event["DisplayMessage"] for event in alloc["TaskStates"]["t"]["Events"] if "Failed" in event["Type"]])

    def test_credentials(self) -> None:
        ours, other = f"s3::{self.s3.http}/bucket", self.s3.https.replace("https", "s3") + "/bucket"
        keys = {"aws_access_key_id": "job", "aws_access_key_secret": "secret"}
        checksum = "sha256:" + hashlib.sha256(b"content").hexdigest()
        with self.subTest("the job's key works at any endpoint"):
            self.assertEqual(self.fetch("default", f"{other}/a%20dir", **keys), "escaped")
            self.assertEqual(self.fetch("default", f"{ours}/many/", **keys), "x" * len(PAGED))
            self.assertEqual(self.fetch("default", f"{ours}/empty", **keys), "(empty)")
            self.assertIn('no object or folder "none"', self.fetch("default", f"{ours}/none", **keys))
        with self.subTest("an allowed namespace uses the instance role or a profile"):
            self.assertEqual(self.fetch("prod", f"{ours}/file", checksum=checksum), "content")
            self.assertEqual(self.fetch("prod", f"{ours}/file", aws_profile="good"), "content")
            self.assertIn("403: SignatureDoesNotMatch", self.fetch("prod", f"{ours}/file", aws_profile="bad"))
        with self.subTest("other namespaces get neither the credentials nor the cached file"):
            self.assertRegex(self.fetch("default", f"{ours}/file", checksum=checksum),
                             "403: AccessDenied.*node_credentials_namespaces")
        with self.subTest("an endpoint that the job chose gets no node credentials"):
            self.assertRegex(self.fetch("prod", f"{other}/file"), "403: AccessDenied.*AWS_ENDPOINT_URL_S3")


if __name__ == "__main__":
    unittest.main()
