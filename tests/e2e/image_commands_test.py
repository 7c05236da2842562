# SPDX-License-Identifier: Apache-2.0
"""Tests `drover image`, the image metrics, and the oci plugin's data_root."""
import contextlib
import http.server
import json
import os
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path
from typing import Any

from drover import task, wait_for
from image_builder import ARCHITECTURE, Entry, Image, busybox_image, compress, digest, file, layer
from image_node import ImageJob, ImageNode
from image_registry import AUTH, OCI, ImageRegistry
from ports import free_ports
from recommended_cluster import RecommendedCluster
from registry_proxy import RegistryProxy
from require import require, require_program
from token_agent import TokenAgent

require(os.geteuid() == 0, "needs root")
require_program("skopeo")

MIB = 1 << 20
CLOSED = f"127.0.0.1:{free_ports(1)[0]}"  # a registry that does not exist
registry = ImageRegistry()
registry.env["SSL_CERT_FILE"] = registry.env["SSL_CERT_DIR"] = "/nonexistent"  # loading the system's CAs is slow
proxy = RegistryProxy(registry)
node = ImageNode(registry.env, 'gc { image_delay = "1ms" }')


def named(name: str, *entries: Entry) -> Image:
    return busybox_image().extend(file("name", name), *entries)


def publish(name: str, image: Image) -> str:
    registry.push(name, image)
    return f"{proxy.host}/{name}"


def save(content: bytes, agent: Any = node) -> str:
    with tempfile.NamedTemporaryFile(dir=agent.dir, delete=False) as out:
        out.write(content)
    return out.name


def oci_archive(images: dict[str, Image]) -> bytes:
    """Returns an OCI archive in which each name refers to an index, whose first platform is not included."""
    blobs: list[Entry] = []

    def add(kind: str, content: Any) -> dict[str, Any]:
        data = content if isinstance(content, bytes) else json.dumps(content).encode()
        blobs.append(file("./blobs/" + digest(data).replace(":", "/"), data))
        return {"mediaType": OCI + kind, "digest": digest(data), "size": len(data)}

    def index(image: Image) -> dict[str, Any]:
        manifest = add("manifest.v1+json", {
            "schemaVersion": 2, "config": add("config.v1+json", image.config_blob()),
            "layers": [add("layer.v1.tar+gzip", compress(data)) for data in image.layers]})
        return add("index.v1+json", {"schemaVersion": 2, "manifests": [
            manifest | {"digest": digest(b"other"), "platform": {"os": "linux", "architecture": "s390x"}},
            manifest | {"platform": {"os": "linux", "architecture": ARCHITECTURE}}]})

    top = [index(image) | {"annotations": {"org.opencontainers.image.ref.name": name}}
           for name, image in images.items()]
    return layer(file("./index.json", json.dumps({"schemaVersion": 2, "manifests": top})), *blobs)


def listed(agent: Any = node) -> dict[str, Any]:
    return {image["Name"]: image for image in json.loads(agent.cli("image", "list", "-json").stdout)}


def refusal(*args: str, agent: Any = node, **options: Any) -> str:
    done = agent.cli("image", *args, ok=False, **options)
    assert done.returncode == 1, done
    return str(done.stderr)


def metric(name: str) -> float:
    metrics = node.get("/v1/metrics")
    values = [each.get("Value", each.get("Sum")) for each in metrics["Gauges"] + metrics["Counters"]
              if each["Name"] == f"nomad.client.images.{name}"]
    return float(values[0])


def start(case: unittest.TestCase, *args: str) -> "subprocess.Popen[bytes]":
    command = case.enterContext(subprocess.Popen(
        [node.program, "image", *args], env=node.env | {"NOMAD_ADDR": node.address}, bufsize=0,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
    case.addCleanup(command.kill)
    return command


def new_token(agent: Any, name: str, rules: str) -> str:
    agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": rules})
    return str(agent.put("/v1/acl/token", {"Type": "client", "Policies": [name]})["SecretID"])


def received_bytes() -> int:
    """Returns the size of the unnamed files that the node's plugins have open in the store."""
    total = 0
    for pid in node.processes():
        with contextlib.suppress(OSError):
            total += sum(link.stat().st_size for link in Path(f"/proc/{pid}/fd").iterdir()
                         if os.readlink(link).startswith(f"{node.store}/#"))
    return total


class OneNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        registry.trust(proxy.host)
        cls.enterClassContext(registry)
        cls.enterClassContext(proxy)
        cls.enterClassContext(node)

    def tearDown(self) -> None:
        proxy.faults.clear()

    def test_a_pulled_image_stays_until_it_is_removed(self) -> None:
        name = publish("ahead:1", named("ahead", file("data", os.urandom(MIB))))
        pulls = metric("pulls")
        self.assertIn("pulled in", node.cli("image", "pull", name).stdout)
        self.assertEqual(metric("pulls"), pulls + 1)
        self.assertEqual(node.run(publish("passing:1", named("passing"))).output(), "passing")
        wait_for("the collection of the unpinned image", lambda: "passing" not in node.cached())
        image = listed()[name]
        self.assertEqual((image["Pinned"], image["InUse"], image["Imported"]), (True, False, False))
        self.assertGreater(image["Size"], MIB + len(busybox_image().layers[0]) // 2)
        wait_for("the gauges", lambda: metric("count") == len(listed()) and metric("bytes") >= image["Size"])

        proxy.paths.clear()
        running = node.run(name, "sleep 3600")
        running.wait_event("Task started")
        self.assertEqual(proxy.paths, [])
        self.assertRegex(node.cli("image", "list").stdout, rf"{name} +{image['ID'][7:19]} .* MiB +in use +true +reg")
        self.assertIn("is in use", refusal("remove", name))
        running.stop()
        wait_for("the end of its use", lambda: not listed()[name]["InUse"])
        self.assertIn("no image has the name or ID", refusal("remove", image["ID"][7:12]))
        node.cli("image", "remove", image["ID"][7:19])
        wait_for("the removal of its layer", lambda: "ahead" not in node.cached())
        self.assertIn("no image has the name or ID", refusal("remove", name))

    def test_failed_and_interrupted_pulls_pin_nothing(self) -> None:
        failures = metric("pull_failures")
        self.assertIn("not found", refusal("pull", f"{proxy.host}/missing:1"))
        image = named("slow", file("data", os.urandom(2 * MIB)))
        name, blob = publish("slow:1", image), digest(compress(image.layers[-1]))
        resume = proxy.faults[blob] = threading.Event()
        self.addCleanup(resume.set)
        pull = start(self, "pull", name)
        assert pull.stdout
        self.assertTrue(any(b"Pulling image" in line for line in pull.stdout))
        pull.kill()
        wait_for("the end of the pull", lambda: not os.listdir(node.store / "locks"))
        self.assertNotIn(name, listed())
        self.assertEqual(metric("pull_failures"), failures + 1)

    def test_an_import_precedes_the_registry_until_the_next_pull(self) -> None:
        name = publish("both:latest", named("registry"))
        node.cli("image", "import", save(compress(named("imported").archive(name))))
        proxy.paths.clear()
        self.assertEqual([node.run(name).output(), node.run(name, auth=[AUTH]).output()], ["imported"] * 2)
        self.assertEqual(proxy.paths, [])
        node.cli("image", "pull", name)
        self.assertEqual(node.run(name).output(), "registry")
        self.assertEqual((listed()[name]["Pinned"], listed()[name]["Imported"]), (True, False))

    def test_oci_archives_with_several_images_or_no_name(self) -> None:
        images = {f"{CLOSED}/{name}": named(name) for name in ("one", "two")}
        several = save(compress(oci_archive(images), "zstd"))
        node.cli("image", "import", several)
        self.assertEqual([node.run(name).output() for name in images], ["one", "two"])
        self.assertIn("one image, found 2", refusal("import", "-name=a", several))
        unnamed = save(oci_archive({"1.0": named("three")}))
        self.assertIn("has no name", refusal("import", unnamed))
        self.assertIn("expected a name with a tag", refusal("import", f"-name=a@{digest(b'')}", unnamed))
        node.cli("image", "import", f"-name={CLOSED}/one", unnamed)
        self.assertEqual(node.run(f"{CLOSED}/one").output(), "three")

    def test_bad_archives_add_nothing(self) -> None:
        name = f"{CLOSED}/bad:1"
        whole = named("bad").archive(name)
        for content in (b"", b"text", whole[:len(whole) // 2], layer(file("a")), layer(file("manifest.json", "{}"))):
            self.assertIn("expected an archive from `docker save`", refusal("import", save(content)))
        self.assertIn("does not match", refusal(
            "import", save(Image([layer(file("a"))], diff_ids=[digest(b"")]).archive(name))))
        self.assertNotIn(name, listed())

    def test_an_agent_restart_ends_an_upload_and_keeps_imported_images(self) -> None:
        kept, cut = f"{CLOSED}/kept:latest", f"{CLOSED}/cut:1"
        node.cli("image", "import", save(named("kept").archive(kept)))
        archive = Image([]).extend(file("data", os.urandom(4 * MIB))).archive(cut)
        upload = start(self, "import", "-")
        assert upload.stdin
        upload.stdin.write(archive[:2 * MIB])
        wait_for("a part of the archive", received_bytes)
        node.kill9()
        self.assertIn(b"run the command again", upload.communicate(archive[2 * MIB:])[1])
        wait_for("the removal of that part", lambda: not received_bytes())
        node.start()
        node.cli("plugin", "restart", "oci")
        self.assertEqual(node.run(kept).output(), "kept")
        self.assertNotIn(cut, listed())
        again = start(self, "import", "-")
        self.assertIn(b"Sent 4.0 MiB", again.communicate(archive)[0])
        self.assertTrue(listed()[cut]["Imported"])

    def test_a_record_without_a_name_is_listed_and_removed(self) -> None:
        name = publish("old:1", named("old"))
        node.cli("image", "pull", name)
        path, = (path for path in (node.store / "records").iterdir() if name in path.read_text())
        record = json.loads(path.read_text())
        path.write_text(json.dumps({key: record[key] for key in ("repository", "identity", "configuration", "blobs")}))
        self.assertEqual(listed()[f"{proxy.host}/old"]["Digest"], "")
        node.cli("image", "remove", name)
        self.assertFalse(path.exists())

    def test_only_node_write_names_the_images_of_a_jobs_credentials(self) -> None:
        agent = TokenAgent("acl { enabled = true }", env=registry.env)
        self.addCleanup(agent.destroy)
        agent.start(ready=False)
        agent.token = wait_for("a leader", lambda: agent.put("/v1/acl/bootstrap"))["SecretID"]
        agent.wait_ready()
        name = registry.push("private:1", named("private"))
        config = {"image": name, "auth": [AUTH], "network_mode": "host", "args": ["cat", "/name"]}
        self.assertEqual(ImageJob(agent, task(driver="oci", Config=config)).output(), "private")
        for level, shown in (("read", "<private>"), ("write", name)):
            token = new_token(agent, level, f'node {{ policy = "{level}" }}')
            self.assertRegex(agent.cli("image", "list", token=token).stdout, rf"\n{shown} .* job\n")

    def test_an_agent_without_the_routes(self) -> None:
        class NoRoutes(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self) -> None:
                self.wfile.write(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), NoRoutes))
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.shutdown)
        address = f"-address=http://127.0.0.1:{server.server_port}"
        for args in (["list", address], ["pull", address, f"{CLOSED}/a"]):
            self.assertIn("upgrade it to drover 0.3.0", refusal(*args))


class DataRoot(unittest.TestCase):
    def test_images_and_writable_layers_stay_on_their_own_disk(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        root, disk = folder / "root", folder / "disk"
        root.mkdir()
        subprocess.run([require_program("mkfs.ext4"), "-q", "-m0", "-O", "^has_journal", disk, "44M"], check=True,
                       capture_output=True)
        self.addCleanup(subprocess.call, ["umount", "-ql", root])
        own = ImageNode(registry.env, f'data_root = "{root}/oci"')
        self.enterContext(own)

        def driver() -> Any:
            return own.get("/v1/nodes")[0]["Drivers"]["oci"]

        name = f"{CLOSED}/app:1"
        archive = save(named("app").archive(name), own)
        self.assertIn("check that its disk is mounted", driver()["HealthDescription"])
        self.assertIn("is not a directory", refusal("import", archive, agent=own))
        (root / "oci").mkdir()
        if root.stat().st_dev == Path(own.dir).stat().st_dev:
            self.assertIn("same file system", refusal("import", archive, agent=own))
        self.assertEqual(os.listdir(root / "oci"), [])

        subprocess.run(["mount", "-o", "loop,nobarrier", disk, root], check=True)
        orphan = root / "oci/tasks/orphan"
        orphan.mkdir(parents=True)
        (orphan / "bundle").symlink_to(folder / "gone")
        own.cli("plugin", "restart", "oci")
        wait_for("a healthy driver", lambda: driver()["Healthy"])
        own.cli("image", "import", archive)
        wait_for("the removal of an orphaned layer", lambda: not orphan.exists())
        self.assertIn("not enough disk space", refusal(
            "import", save(compress(layer(file("big", bytes(64 * MIB)))), own), agent=own))

        running = own.run(name, "head -c 5000000 /dev/zero >/written; touch /done; sleep 3600")
        wait_for("the task's file", lambda: list(root.glob("oci/tasks/*/overlay/upper/done")))
        self.assertFalse(own.store.exists())
        stats = f"/v1/client/allocation/{running.alloc()['ID']}/stats"
        wait_for("its size", lambda: own.get(stats)["DiskBytes"] > 5_000_000)
        self.assertIn(f"{root}/oci", Path(own.data_dir, "client/tasks/.hidden-paths").read_text())

        with contextlib.suppress(OSError):
            (root / "filler").write_bytes(bytes(64 * MIB))
        path = f"/v1/node/{own.get('/v1/nodes')[0]['ID']}"
        wait_for("disk pressure", lambda: "storage.nearly_full" in own.get(path)["Attributes"])
        (root / "filler").unlink()

        config = Path(own.config)
        config.write_text(config.read_text().replace(f'data_root = "{root}/oci"', ""))
        own.stop()
        own.start()
        wait_for("the default directory", lambda: own.cli("image", "list", ok=False).stdout == "No images\n")
        own.cli("alloc", "exec", running.alloc()["ID"], "test", "-s", "/written")
        running.stop()
        wait_for("the removal of the task's layer", lambda: not os.listdir(root / "oci/tasks"))


class Pool(unittest.TestCase):
    """Must run last, because the cluster moves the test into another network."""

    def test_a_pool_through_a_follower_with_the_least_privileges(self) -> None:
        cluster = self.enterContext(RecommendedCluster(servers=2, clients=3))
        *nodes, plain = cluster.clients
        for each in nodes:
            each.add_config('client { options = { "driver.allowlist" = "oci" } }')
            (each.machine.root / "etc/containers").mkdir()
            (each.machine.root / "etc/containers/policy.json").write_text(
                '{"default": [{"type": "insecureAcceptAnything"}]}')
        cluster.form()
        server = cluster.followers()[0]
        ids = {stub["Name"]: stub["ID"] for stub in server.get("/v1/nodes")}
        read, write = (new_token(server, level, f'node {{ policy = "{level}" }}') for level in ("read", "write"))
        jobs = new_token(server, "jobs", 'namespace "*" { policy = "write" }')
        name, pool, first = f"{CLOSED}/app:1", "-node-pool=default", f"-node={ids['client-1'][:8]}"
        archive = save(named("app").archive(name), server)

        for token, args in ((jobs, ["list"]), (read, ["pull", first, name]), (read, ["remove", first, name]),
                            (write, ["import", first, archive])):
            self.assertIn("403", refusal(*args, agent=server, token=token))
        self.assertIn("-node or -node-pool", refusal("list", agent=server))
        self.assertIn("no running node", refusal("list", "-node-pool=other", agent=server))
        for args in (["list"], ["pull", name]):
            self.assertIn("need the node's oci driver", refusal(
                args[0], f"-node={ids[plain.name]}", *args[1:], agent=server))

        imported = server.cli("image", "import", pool, archive)
        self.assertRegex(imported.stderr, "client-3 .*Skipped, because the node has no oci driver")
        images = json.loads(server.cli("image", "list", pool, "-json", token=read).stdout)
        self.assertEqual([(image["NodeName"], image["Name"]) for image in images],
                         [("client-1", name), ("client-2", name)])
        failed = refusal("pull", pool, "a@b", agent=server, token=write)
        self.assertRegex(failed, r"(?s)client-2 .*expected a digest.*Failed on 2 of 2 nodes")
        server.cli("image", "remove", first, name, token=write)
        self.assertRegex(server.cli("image", "remove", pool, name, token=write).stdout, r"^client-2 \S+ Removed.*\n$")
        self.assertIn("No node in pool", refusal("remove", pool, name, agent=server, token=write))


if __name__ == "__main__":
    unittest.main()
