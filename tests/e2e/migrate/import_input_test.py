# SPDX-License-Identifier: Apache-2.0
"""What `migrate check` and `migrate state` report and refuse. The inputs are edits of a real Nomad's snapshot."""
import hashlib
import io
import json
import re
import resource
import struct
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path
from typing import Any, ClassVar

from drover import DROVER, Agent, job, task, wait_for
from nomad_cluster import Member, NomadCluster
from vault import Vault

NODE, JOB, ALLOC, VAULT_ACCESSOR, DEPLOYMENT, POLICY, TOKEN, VARIABLE, OLD_ROOT_KEY = 0, 1, 4, 8, 10, 11, 12, 22, 24
SECRET = "hunter2"
MINUTE = 60 * 10**9
CLIENT = 'data_dir = "/var/lib/nomad"\n%s\nclient {\nenabled = true\nservers = ["127.0.0.1"]\n%s\n}'


def pack(value: Any) -> bytes:
    """Encodes a value as MessagePack."""
    if isinstance(value, dict):
        return struct.pack(">BI", 0xdf, len(value)) + b"".join(pack(k) + pack(v) for k, v in value.items())
    if isinstance(value, list):
        return struct.pack(">BI", 0xdd, len(value)) + b"".join(map(pack, value))
    if isinstance(value, str):
        return struct.pack(">BI", 0xdb, len(value)) + value.encode("ascii")
    return bytes([0xc2 + value]) if isinstance(value, bool) else struct.pack(">Bq", 0xd3, value)


def record(kind: int, **fields: Any) -> bytes:
    return bytes([kind]) + pack(fields)


def allocation(one_task: dict[str, Any], status: str = "running", **group: Any) -> bytes:
    return record(NODE, ID="n", Status="ready") + record(
        ALLOC, ID="a", NodeID="n", JobID="app", TaskGroup="g", ClientStatus=status, Job=job("app", [one_task], **group))


def with_template(text: str) -> bytes:
    return allocation(task(Templates=[{"EmbeddedTmpl": text}]))


def files_in(folder: Path | str) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in Path(folder).rglob("*") if path.is_file()}


def start_server(test: unittest.TestCase, data_dir: str) -> Any:
    """Starts a server, and checks that it has the variable."""
    server = Agent(f'name = "{Path(data_dir).name}"', client=False, data_dir=data_dir).start(ready=False)
    test.addCleanup(server.destroy)
    test.assertEqual(wait_for("the server", lambda: server.get("/v1/var/a"))["Items"], {"password": SECRET})
    return server


class Snapshots(unittest.TestCase):
    nomad: ClassVar[Member]
    original: ClassVar[bytes]
    redacted: ClassVar[bytes]

    @classmethod
    def setUpClass(cls) -> None:
        cluster = cls.enterClassContext(NomadCluster(clients=0))
        cls.nomad = cluster.api
        cls.nomad.put("/v1/var/a", {"Items": {"password": SECRET}})
        path = Path(cluster.snapshot())
        cls.original = path.read_bytes()
        cls.nomad.cli("operator", "snapshot", "redact", str(path))
        cls.redacted = path.read_bytes()
        cluster.stop_servers()

    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file, self.target = self.dir / "nomad.snap", self.dir / "data"

    def edited(self, extra: bytes = b"", checksums: bool = True, **meta: Any) -> bytes:
        """Returns the snapshot with `extra` appended to its records."""
        with tarfile.open(fileobj=io.BytesIO(self.original)) as archive:
            files = {entry.name: file.read() for entry in archive if (file := archive.extractfile(entry))}
        files["state.bin"] += extra
        if checksums:
            files["meta.json"] = json.dumps(json.loads(files["meta.json"]) | meta).encode()
            files["SHA256SUMS"] = "".join(
                f"{hashlib.sha256(files[name]).hexdigest()}  {name}\n" for name in ("meta.json", "state.bin")).encode()
        out = io.BytesIO()
        with tarfile.open(fileobj=out, mode="w:gz", compresslevel=1) as archive:
            for name, data in files.items():
                entry = tarfile.TarInfo(name)
                entry.size = len(data)
                archive.addfile(entry, io.BytesIO(data))
        return out.getvalue()

    def expect(self, code: int, text: str, snapshot: bytes, command: str, *flags: str) -> None:
        self.file.write_bytes(snapshot)
        if command == "state":
            flags += ("-data-dir", str(self.target))
        done = self.nomad.drover("migrate", command, "-snapshot", str(self.file), *flags, ok=False)
        output = done.stdout + done.stderr
        self.assertEqual(done.returncode, code, output)
        self.assertIn(text, output)
        self.assertNotIn(SECRET, output)

    def config(self, text: str) -> str:
        (self.dir / "agent.hcl").write_text(text)
        return f"-config={self.dir}/agent.hcl"

    def test_bad_snapshots_change_nothing(self) -> None:
        for text, snapshot in (
            ("expected a gzip-compressed tar archive", b""),
            ("expected a gzip-compressed tar archive", b"Permission denied\n"),
            ("truncated", self.original[:len(self.original) // 2]),
            ("without -redact", self.redacted),
            ("does not match SHA256SUMS", self.edited(b"\xc1", checksums=False)),
            ("schema version 2, expected 1", self.edited(Version=2)),
            ("is a drover snapshot", self.edited(DroverFormat=1)),
            ("(type 99): unknown record type", self.edited(record(99, Key=SECRET))),
            ("truncated at byte", self.edited(record(TOKEN, SecretID=SECRET, Name="a")[:-1])),
            ("truncated at byte", self.edited(b"\0\xdd\xff\xff\xff\xff")),
            ("nested more than", self.edited(b"\0" + b"\x91" * 100_000)),
            ("Global: expected a boolean, found string", self.edited(record(TOKEN, Global=SECRET))),
            ("CreateIndex: the integer is out of range", self.edited(record(TOKEN, CreateIndex=-1))),
            ("CreateTime: expected a binary time", self.edited(record(TOKEN, CreateTime=SECRET))),
            ("Snappy-compressed payload", self.edited(record(JOB, Payload=SECRET))),
            ('ACL policy "p"', self.edited(record(POLICY, Name="p", Rules="node {"))),
            ("root key gone was removed", self.edited(record(VARIABLE, Path="b", KeyID="gone"))),
            ("upgrade Nomad first", self.edited(record(OLD_ROOT_KEY, KeyID="k"))),
        ):
            with self.subTest(text):
                self.expect(1, text, snapshot, "state", "-force")
                self.assertFalse(self.target.exists())

    def test_lost_data_needs_force(self) -> None:
        self.expect(0, "may be unable to start", self.edited(record(99, Key="") + record(TOKEN, Future=0)), "check")
        self.expect(2, "workload identities", self.edited(record(VAULT_ACCESSOR, Accessor=SECRET)), "check")
        snapshot = self.edited(allocation(task(Future=SECRET)))
        self.expect(2, "Task.Future", snapshot, "check")
        self.expect(1, "pass -force", snapshot, "state")
        self.assertFalse(self.target.exists())
        self.expect(0, "Task.Future", snapshot, "state", "-force")

    def test_check_names_the_tasks_at_risk(self) -> None:
        for code, text, records in (
            (0, "is safe", allocation(task())),
            (0, "is safe", allocation(task(driver="qemu"), "complete")),
            (2, 'task "vm" of allocation a', allocation(task("vm", "qemu"))),
            (0, "is safe", with_template('{{ secret "secret/data/app?version=1" }}')),
            (2, "new credentials", with_template('{{ secret "database/creds/app" }}')),
            (2, "new credentials", with_template('{{ secret "ssh/sign/app" "ttl=1h" }}')),
            (2, "is starting", allocation(task(), "pending")),
            (2, "not connected", allocation(task()) + record(NODE, ID="n", Status="disconnected")),
            (2, "stop_on_client_after", allocation(task(), Disconnect={"StopOnClientAfter": MINUTE})),
            (0, "stops after 1h", allocation(task(), Disconnect={"StopOnClientAfter": 60 * MINUTE})),
            (2, 'identity "aws"', allocation(task(Identities=[{"Name": "aws", "File": True, "TTL": MINUTE}]))),
            (2, "not valid in drover", record(JOB, **job("app", [task()], count=-1))),
        ):
            with self.subTest(text):
                self.expect(code, text, self.edited(records), "check")

    def test_check_notes_unfinished_deployments_and_drains(self) -> None:
        def deployment(name: str, status: str, **group: Any) -> bytes:
            return record(DEPLOYMENT, ID=f"id-{name}", Namespace="team", JobID=name, Status=status,
                          TaskGroups={"g": group})
        self.file.write_bytes(self.edited(
            deployment("auto", "running", DesiredCanaries=1, AutoPromote=True)
            + deployment("canary", "running", DesiredCanaries=1)
            + deployment("done", "successful")
            + deployment("failed", "failed", DesiredCanaries=1)
            + deployment("paused", "paused", DesiredCanaries=1)
            + deployment("promoted", "running", DesiredCanaries=1, Promoted=True)
            + record(NODE, ID="n1", Name="busy", Status="ready", DrainStrategy={"Deadline": MINUTE})
            + record(NODE, ID="n2", Name="idle", Status="ready")))
        done = self.nomad.drover("migrate", "check", "-snapshot", str(self.file))  # notes do not fail the check
        self.assertEqual(re.findall(r'(?m)^- (?:Job|Node) "(\w+)".* (is \w+|awaits promotion).*: (.*)', done.stdout), [
            ("auto", "is running", "nomad deployment status -monitor id-auto"),
            ("canary", "awaits promotion", "nomad deployment promote id-canary"),
            ("paused", "is paused", "nomad deployment resume id-paused"),
            ("promoted", "is running", "nomad deployment status -monitor id-promoted"),
            ("busy", "is draining", "nomad node drain -monitor n1")])

    def test_check_reads_the_configuration(self) -> None:
        server = Path(self.nomad.config).read_text()
        template = with_template('{{ nomadVar "a" }}')
        self.expect(2, "nomad_retry", self.edited(template), "check")
        for code, text, records, config in (
            (0, "is safe", b"", server),
            (1, "agent.hcl", b"", "server {"),
            (2, "acl.enabled", record(TOKEN, SecretID=SECRET), server),
            (2, 'jobs are in "eu"', record(JOB, Region="eu", **job("app", [task()])), server),
            (2, "leave_on_terminate", b"", server + "leave_on_terminate = true"),
            (2, "awskms", b"", server + 'keyring "awskms" { active = true }'),
            (2, "drain_on_shutdown", b"", CLIENT % ("leave_on_interrupt = true", "drain_on_shutdown {}")),
            (2, "consul block", allocation(task(Services=[{"Name": "web"}])), CLIENT % ("", "")),
            (2, "nomad_retry", template, CLIENT % ("", "")),
            (2, "raw_exec is disabled", allocation(task()), CLIENT % ("", "")),
            (0, "is safe", template, CLIENT % ('plugin "raw_exec" {\nconfig { enabled = true }\n}',
                                               "template {\nnomad_retry { attempts = 0 }\n}")),
        ):
            with self.subTest(text):
                self.expect(code, text, self.edited(records), "check", self.config(config))

    def test_records_of_nomad_1_9(self) -> None:
        time_table = b"\x05" + pack([{"Index": 1}])
        stored = job("app", [task()], "system", Consul={"Cluster": "default"}, ReschedulePolicy={"Attempts": 0})
        stored["Update"] = {"Stagger": 0, "MaxParallel": 0}
        self.expect(0, "Wrote the state", self.edited(time_table + record(JOB, **stored)), "state")
        server = start_server(self, str(self.target))
        group, = server.get("/v1/job/app")["TaskGroups"]
        self.assertEqual((group["Consul"], group["ReschedulePolicy"], group["Update"]["MaxParallel"]), (None, None, 1))

    def test_two_imports_of_one_snapshot_cannot_join(self) -> None:
        servers = []
        for name in "ab":
            self.target = self.dir / name
            self.expect(0, "Wrote the state", self.original, "state")
            servers.append(start_server(self, str(self.target)))
        self.assertIn("cluster", servers[0].cli("server", "join", f"127.0.0.1:{servers[1].serf}", ok=False).stderr)
        self.assertEqual([len(server.get("/v1/agent/members")["Members"]) for server in servers], [1, 1])

    def test_nomads_directory_is_refused(self) -> None:
        self.target = Path(self.nomad.data_dir)
        before = files_in(self.target)
        self.expect(1, "Nomad's data directory", self.original, "state")
        self.assertEqual(files_in(self.target), before)

    def test_import_can_be_killed_and_repeated_until_a_server_starts(self) -> None:
        self.file.write_bytes(self.original)
        command = [DROVER, "migrate", "state", "-snapshot", str(self.file), "-data-dir", str(self.target)]
        for size in (0, 5_000, 20_000):
            def limit_file_size() -> None:  # the write that exceeds it ends the process
                resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
                resource.setrlimit(resource.RLIMIT_FSIZE, (size, size))
            self.assertLess(subprocess.run(command, capture_output=True, preexec_fn=limit_file_size).returncode, 0)
            self.assertEqual([path.name for path in self.target.iterdir()], ["server.importing"])
        self.expect(0, "Wrote the state", self.original, "state")
        written = files_in(self.target)
        self.assertEqual([(path.name, path.stat().st_mode & 0o77) for path in self.target.iterdir()], [("server", 0)])
        self.assertNotIn(SECRET.encode(), b"".join(written.values()))
        self.expect(0, "already holds", self.original, "state")
        self.expect(1, "another snapshot", self.edited(record(TOKEN)), "state")
        self.assertEqual(files_in(self.target), written)
        start_server(self, str(self.target))
        self.expect(1, "is in use", self.original, "state", "-force")


class Kms(unittest.TestCase):
    def test_keys_under_a_kms_move_after_the_advised_rotation(self) -> None:
        vault = Vault(self)
        vault.put("/v1/sys/mounts/transit", {"type": "transit"})
        vault.put("/v1/transit/keys/nomad")
        cluster = self.enterContext(NomadCluster(clients=0, config=f"""keyring "transit" {{
            active = true
            address = "{vault.address}"
            token = "{vault.headers['X-Vault-Token']}"
            key_name = "nomad"
            mount_path = "transit/"
        }}"""))
        api = cluster.api
        api.put("/v1/var/a", {"Items": {"password": SECRET}})

        def migrate(*args: str) -> Any:
            return api.drover("migrate", *args, "-snapshot", cluster.snapshot(), "-address", api.address, ok=False)
        self.assertIn('KMS provider "transit"', migrate("state", "-data-dir", api.drover_dir).stderr)
        self.assertFalse(Path(api.drover_dir).exists())

        cluster.stop_servers()
        api.replace_config("active = true", "active = false")
        api.add_config('keyring "aead" { active = true }')
        api.start_nomad()
        cluster.wait_for_servers()
        api.cli("operator", "root", "keyring", "rotate", "-full", "-now")
        wait_for("the rekeying", lambda: migrate("check").returncode == 0)
        api.put("/v1/var/leader?lock-acquire", {"Lock": {"TTL": "5m"}})
        self.assertIn('Risks\n- The lock on "leader"', migrate("check").stdout)
        self.assertEqual(migrate("state", "-data-dir", api.drover_dir).stderr, "")
        keys = api.get("/.well-known/jwks.json")["keys"]
        self.assertEqual(len(keys), 2)
        server = start_server(self, api.drover_dir)
        self.assertCountEqual(server.get("/.well-known/jwks.json")["keys"], keys)


if __name__ == "__main__":
    unittest.main()
