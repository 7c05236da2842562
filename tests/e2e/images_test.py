# SPDX-License-Identifier: Apache-2.0
"""Tests the oci driver's image store through jobs, with the real skopeo and docker-registry."""
import json
import os
import signal
import struct
import subprocess
import tarfile
import tempfile
import threading
import unittest
from pathlib import Path
from typing import Any

from drover import task, wait_for
from image_builder import Entry, Image, busybox_image, compress, digest, directory, file, layer, symlink
from image_node import ImageJob, ImageNode
from image_registry import AUTH, OTHER_AUTH, ImageRegistry
from ports import free_ports
from registry_proxy import Misbehaviour, RegistryProxy
from require import BUILD, require, require_program

require(os.geteuid() == 0, "needs root")
require_program("skopeo")

MIB = 1 << 20
registry = ImageRegistry()
registry.env["SSL_CERT_FILE"] = registry.env["SSL_CERT_DIR"] = "/nonexistent"  # loading the system's CAs is slow
proxy = RegistryProxy(registry)
node = ImageNode(registry.env, 'gc { image_delay = "1h" }')


def setUpModule() -> None:
    registry.trust(proxy.host)
    registry.mirror()
    proxy.retry_after = 3600  # so that a pull gives up at once
    unittest.enterModuleContext(registry)
    unittest.enterModuleContext(proxy)
    unittest.enterModuleContext(node)


def named(name: str, *entries: Entry) -> Image:
    return busybox_image().extend(file("name", name), *entries)


def publish(name: str, image: Image, compression: str = "gzip") -> str:
    registry.push(name, image, compression)
    return f"{proxy.host}/{name}"


def top_blob(image: Image) -> str:
    return digest(compress(image.layers[-1]))


def stall(image: Image) -> threading.Event:
    resume = proxy.faults[top_blob(image)] = threading.Event()
    return resume


def hard_link(path: str, target: str) -> Entry:
    return file(path, type=tarfile.LNKTYPE, linkname=target)


def artifact(case: unittest.TestCase, content: bytes, archive: str = "false") -> list[dict[str, Any]]:
    """Returns an artifact block that puts the content at local/a."""
    folder = case.enterContext(tempfile.TemporaryDirectory())
    Path(folder, "a").write_bytes(content)
    address = f"127.0.0.1:{free_ports(1)[0]}"
    server = case.enterContext(subprocess.Popen(["busybox", "httpd", "-f", "-p", address, "-h", folder]))
    case.addCleanup(server.kill)
    wait_for("httpd", lambda: subprocess.call(["curl", "-sIo", os.devnull, address]) == 0)
    return [{"GetterSource": f"http://{address}/a", "GetterOptions": {"archive": archive},
             "RelativeDest": "local/" if archive == "false" else "local/a"}]


class Formats(unittest.TestCase):
    def test_compressions(self) -> None:
        for method in ("zstd", ""):
            self.assertEqual(node.run(publish(f"app:c{method}", named(f"c{method}"), method)).output(), f"c{method}")

    def test_a_digest_selects_an_index_whatever_the_tag(self) -> None:
        index = registry.push_index("app:index", [Image([], architecture="unknown"), named("native")])
        self.assertEqual(node.run(f"{proxy.host}/app:missing@{index}").output(), "native")

    def test_layers_change_what_is_below_them(self) -> None:
        image = busybox_image().extend(
            *(file(f"t/{path}") for path in ("gone", "tree/a/b", "opaque/old", "opaque/sub/old", "was_dir/x")),
            file("t/was_file"), file("t/real/lower", "linked\n"), symlink("t/alias", "/t/real"),
        ).extend(
            file("t/.wh.gone"), file("t/.wh.tree"), file("t/.wh.never"), file("t/opaque/sub/new"),
            file("t/opaque/.wh..wh..opq"), file("t/was_dir"), directory("t/was_file"), file("t/was_file/x"),
            file("t/own"), file("t/.wh.own"), file("t/alias/upper"), hard_link("t/hard", "t/real/lower"),
            file("tmp/x"), file("t/e\u0301"), file("t/null", type=tarfile.CHRTYPE, devmajor=1, devminor=3),
            directory("t/real", 0o750, uid=7, pax_headers={"SCHILY.xattr.trusted.overlay.opaque": "y"}))
        script = "cd /t; find * ! -type d | sort; cat hard; stat -c %a:%u /tmp real /"
        self.assertEqual(node.run(publish("app:changes", image), script).output().split(), [
            "alias", "e\u0301", "hard", "opaque/sub/new", "own", "real/lower", "real/upper", "was_dir", "was_file/x",
            "linked", "1777:0", "750:7", "755:0"])

    def test_owners_modes_and_file_capabilities_are_kept(self) -> None:
        capability = struct.pack("<5I", 0x2000001, 1 << 10, 0, 0, 0)
        image = named("modes", file("special", "x", uid=7, gid=8, mode=0o6750, mtime=1234,
                                    pax_headers={"SCHILY.xattr.security.capability": capability.decode()}))
        self.assertEqual(node.run(publish("app:modes", image), "stat -c %u:%g:%a:%Y /special").output(),
                         "7:8:6750:1234")
        self.assertEqual(os.getxattr(next(node.store.glob("layers/*/special")), "security.capability"), capability)

    def test_the_most_layers_with_repeated_and_empty_ones(self) -> None:
        one, two = layer(file("name", "one")), layer(file("name", "two"))
        image = Image(busybox_image().layers + [one, layer(), two] * 42 + [one], busybox_image().config)
        self.assertEqual(small_node(self).run(publish("app:deep", image)).output(), "one")
        self.assertIn("129 layers, expected at most 128",
                      node.run(publish("app:deeper", image.extend(file("x")))).failure())

    def test_an_archive_does_not_define_a_name_for_other_jobs(self) -> None:
        name = publish("app:archive", named("genuine"))
        for method in ("", "gzip"):
            archive = artifact(self, compress(named("forged").archive(name), method))
            self.assertEqual(node.run(name, load="a", artifacts=archive).output(), "forged")
            self.assertEqual(node.run(name).output(), "genuine")
        self.assertIn("image not found", node.run(name + "2", load="a", artifacts=archive).failure())
        self.assertIn("`docker save`", node.run(name, load="a", artifacts=artifact(self, b"text")).failure())


class RootArtifacts(unittest.TestCase):
    def test_absolute_symlinks_work_in_an_image_dir(self) -> None:
        config = {"image_dir": "local/a", "command": "/bin/readlink", "args": ["/bin/sh"]}
        spec = task(driver="exec", Config=config, Artifacts=artifact(self, busybox_image().layers[0], "tar"))
        self.assertEqual(ImageJob(node, spec).output(), "/bin/busybox")

    def test_a_full_disk_fails_the_extraction(self) -> None:
        script = 'mount -t tmpfs -o size=4k none "$1" && exec "$0" unpack tar a 0 0 3<"$1"'
        with tempfile.TemporaryDirectory() as folder:
            done = subprocess.run(["unshare", "-m", "sh", "-c", script, f"{BUILD}/libexec/drover/drover-confined",
                                   folder], input=layer(file("big", "x" * 9000)), capture_output=True)
        self.assertEqual(done.returncode, 1)
        self.assertIn(b'entry "big": write', done.stderr)


class Cache(unittest.TestCase):
    def test_only_latest_and_force_pull_contact_the_registry_again(self) -> None:
        fixed, latest = (publish(f"moving:{tag}", named("first")) for tag in ("1", "latest"))
        self.assertEqual([node.run(name).output() for name in (fixed, latest)], ["first"] * 2)
        self.assertEqual(proxy.requests(top_blob(named("first"))), 1)
        for tag in ("1", "latest"):
            publish(f"moving:{tag}", named("second"))
        proxy.paths.clear()
        self.assertEqual((node.run(fixed).output(), proxy.paths), ("first", []))
        self.assertEqual(node.run(latest).output(), "second")
        self.assertEqual(node.run(fixed, force_pull=True).output(), "second")
        self.assertEqual(proxy.requests(top_blob(busybox_image())), 0)

        proxy.faults["/moving/"] = 503
        fallback = node.run(latest)
        self.assertEqual(fallback.output(), "second")
        self.assertIn("Using the cached image", fallback.events())
        self.assertIn("the registry is unavailable", node.run(latest, force_pull=True).failure())
        proxy.faults["/moving/"] = 403
        self.assertIn("access denied", node.run(latest).failure())

    def test_a_cached_layer_on_another_base(self) -> None:
        for base in ("a", "b"):
            image = named(base).extend(file("top", "top"))
            self.assertEqual(node.run(publish(f"app:base-{base}", image), "cat /name /top").output(), base + "top")

    def test_a_shared_pull_shows_progress_and_outlives_its_first_task(self) -> None:
        image = named("shared", file("data", os.urandom(2 * MIB)))
        node.run(publish("app:base", named("base"))).output()
        name, resume = publish("app:shared", image), stall(image)
        first = node.run(name)
        wait_for("the download", lambda: proxy.requests(top_blob(image)))
        others = [node.run(name) for _ in range(2)]
        for each in (*others, first):
            each.wait_event("1.0 of 2.0 MiB received")
        self.assertEqual(proxy.requests(top_blob(image)), 1)
        first.stop()
        wait_for("another task to take over", lambda: proxy.requests(top_blob(image)) > 1)
        resume.set()
        self.assertEqual([each.output() for each in others], ["shared"] * 2)
        self.assertEqual(proxy.requests(top_blob(image)), 2)


class Access(unittest.TestCase):
    def test_a_cached_private_image_needs_credentials(self) -> None:
        login = registry.dir / ".docker/config.json"  # root's own
        login.parent.mkdir()
        login.write_text(registry.auth_file.read_text())
        name = registry.push("private:1", named("private"))
        self.assertEqual(node.run(name, auth=[AUTH]).output(), "private")
        for refused in (node.run(name), node.run(name, auth=[AUTH | {"password": "guess"}], auth_soft_fail=True)):
            self.assertIn("access denied", refused.failure())
            self.assertNotIn("guess", refused.events())
        self.assertEqual(node.run(name, auth=[OTHER_AUTH]).output(), "private")
        self.assertEqual(registry.log().count(f"GET /v2/private/blobs/{top_blob(named('private'))}"), 1)
        registry.stop()
        self.addCleanup(registry.start)
        self.assertEqual(node.run(name, auth=[AUTH]).output(), "private")
        self.assertIn("the registry is unavailable", node.run(name).failure())

    def test_knowing_the_digests_of_a_private_layer_is_not_enough(self) -> None:
        secret = named("secret")
        node.run(registry.push("secret:1", secret), auth=[AUTH]).output()
        proxy.faults[top_blob(secret)] = 404
        self.assertIn("does not have it", node.run(publish("app:by-blob", secret)).failure())
        claimed = [digest(data) for data in secret.layers]
        for tag, layers in {"new": named("decoy").layers, "cached": busybox_image().layers * 2}.items():
            node.run(publish("app:base", named("base"))).output()
            name = publish(f"app:claim-{tag}", Image(layers, diff_ids=claimed))
            self.assertIn("layer 2 of 2: the content does not match its digest", node.run(name).failure())

    def test_a_mirror_with_a_password_serves_docker_hub_names(self) -> None:
        registry.push("library/tool:1", named("mirrored"))
        self.assertIn("access denied", node.run("tool:1").failure())
        with ImageNode(registry.env, f'auth {{ config = "{registry.auth_file}" }}') as own:
            for name in ("tool:1", "index.docker.io/library/tool:1"):
                run = own.run(name)
                self.assertEqual((run.output(), "Downloading" in run.events()), ("mirrored", name == "tool:1"))

    def test_loopback_may_use_http_but_no_unknown_certificate(self) -> None:
        with ImageRegistry(password=False, tls=False) as plain, RegistryProxy(registry) as untrusted:
            self.assertEqual(node.run(plain.push("app:1", named("plain"))).output(), "plain")
            self.assertIn("certificate is not trusted", node.run(f"{untrusted.host}/app:1").failure())

    def test_signatures(self) -> None:
        home = self.enterContext(tempfile.TemporaryDirectory())

        def run(program: str, *args: str) -> None:
            subprocess.run([require_program(program), *args], env=os.environ | registry.env | {"GNUPGHOME": home},
                           check=True, capture_output=True)
        self.addCleanup(run, "gpgconf", "--kill", "gpg-agent")
        run("gpg", "--batch", "--passphrase=", "--quick-generate-key", "ci@example.org", "rsa2048")
        run("gpg", "--output", f"{home}/key", "--export")
        scope = f"{registry.host}/signed"
        (registry.containers / "registries.d").mkdir()
        (registry.containers / "registries.d/test.yaml").write_text(
            json.dumps({"docker": {scope: {"lookaside": f"file://{home}/signatures"}}}))
        source = publish("app:unsigned", named("signed"))
        run("skopeo", "copy", "--sign-by=ci@example.org", f"--authfile={registry.auth_file}", f"docker://{source}",
            f"docker://{scope}:yes")
        rule: dict[str, Any] = {"type": "signedBy", "keyType": "GPGKeys", "keyPath": f"{home}/key"}
        (registry.containers / "policy.json").write_text(
            json.dumps({"default": [{"type": "insecureAcceptAnything"}], "transports": {"docker": {scope: [rule]}}}))

        self.assertEqual(node.run(f"{scope}:yes", auth=[AUTH]).output(), "signed")
        self.assertRegex(node.run(registry.push("signed:no", named("unsigned")), auth=[AUTH]).failure(),
                         "signature policy rejects.*no signature exists")

        # A registry must not show the signed image to skopeo, and another one to the plugin.
        scope = f"{proxy.host}/signed"
        rule |= {"signedIdentity": {"type": "exactRepository", "dockerRepository": f"{registry.host}/signed"}}
        (registry.containers / "registries.d/proxy.yaml").write_text(
            json.dumps({"docker": {scope: {"lookaside": f"file://{home}/signatures"}}}))
        (registry.containers / "policy.json").write_text(
            json.dumps({"default": [{"type": "insecureAcceptAnything"}], "transports": {"docker": {scope: [rule]}}}))
        proxy.faults["/signed/manifests/yes"] = [json.dumps(registry.upload("signed", named("unsigned"))).encode()]
        self.assertIn("but the registry served", node.run(f"{scope}:yes").failure())
        proxy.faults["/signed/manifests/yes"] = [Misbehaviour.IGNORE_RANGE, 503]  # the second request is skopeo's
        self.assertEqual(node.run(f"{scope}:yes").output(), "signed")


class BadInput(unittest.TestCase):
    def refused(self, name: str, reason: str, retried: bool = False, **config: Any) -> None:
        with self.subTest(name):
            events = node.run(name, restarts=1, **config).failure()
            self.assertIn(reason, events)
            self.assertEqual("restarting" in events, retried, events)
            self.assertNotIn("bad", node.cached())

    def test_transient_errors_are_retried(self) -> None:
        proxy.faults["/unauthorized/"] = 503
        self.refused(f"{proxy.host}/unauthorized:1", "the registry is unavailable", True)
        proxy.faults["/limited/"] = 429
        self.refused(f"{proxy.host}/limited:1", "the registry is limiting requests", True)
        image = named("bad", file("slow"))
        stall(image)
        name = publish("app:slow", image)
        self.refused(name, "not finished within image_pull_timeout (200ms)", True, image_pull_timeout="200ms")
        with ImageNode(registry.env, 'pull_activity_timeout = "200ms"') as own:
            self.assertIn("no data received within pull_activity_timeout", own.run(name).failure())

    def test_an_outage_of_any_source_is_retried(self) -> None:
        sources = ("origin", "mirror1", "mirror2")
        with open(registry.containers / "registries.conf", "a") as conf:
            for table, source in zip(("registry", "registry.mirror", "registry.mirror"), sources):
                conf.write(f'[[{table}]]\nlocation = "{proxy.host}/{source}"\n')

        def respond(*statuses: int) -> None:
            proxy.faults.update({f"/{source}/": status for source, status in zip(sources, statuses)})
        name = publish("origin/app:latest", named("origin"))
        node.run(name).output()
        respond(503, 404, 403)
        self.assertEqual(node.run(name).output(), "origin")
        self.refused(name, "503); mirror: image not found", True, force_pull=True)
        respond(403, 404, 503)
        self.refused(name, "access denied", True)
        respond(404, 404, 403)
        self.refused(name, "access denied")

    def test_error_text_cannot_fake_a_full_disk(self) -> None:
        text = "no space left on device"
        node.run(publish("app:bystander", named("bystander"))).output()
        self.refused(publish("app:full", named("bad", file(f"../{text}"))), "the path leads outside")
        manifest = registry.upload("app", named("bad"))
        manifest["layers"][-1]["mediaType"] = text
        proxy.faults["/manifests/full"] = json.dumps(manifest).encode()
        self.assertIn(text, node.run(f"{proxy.host}/app:full").failure())
        self.assertIn("bystander", node.cached())

    def test_wrong_names_digests_and_platforms(self) -> None:
        self.refused(f"{proxy.host}/App:1", "invalid image name")
        self.refused(f"{proxy.host}/app@{digest(b'missing')}", "image not found")
        image = named("bad")
        pinned = registry.push_manifest("app:pinned", registry.upload("app", named("pinned")))["digest"]
        proxy.faults[pinned] = json.dumps(registry.upload("app", image)).encode()
        self.refused(f"{proxy.host}/app@{pinned}", "does not match its digest", True)
        foreign = Image(image.layers, architecture="s390x")
        registry.push_index("app:foreign", [foreign])
        self.refused(f"{proxy.host}/app:foreign", "not available for this node's platform")
        self.refused(publish("app:diff", Image(image.layers[1:], diff_ids=[digest(b"")])), "does not match its digest")
        self.refused(publish("app:count", Image(image.layers, diff_ids=[digest(b"")])), "lists 2 layers")
        self.refused(publish("app:path", Image(image.layers[1:], diff_ids=["sha256:../x"])), "expected a SHA-256")
        proxy.faults[top_blob(image)] = compress(named("dab").layers[-1])
        self.refused(publish("app:damaged", image), "does not match its digest", True)

    def test_bad_layers(self) -> None:
        outside = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (outside / "kept").touch()
        huge = file("huge", size=1 << 40)[0].tobuf()
        for number, (reason, content) in enumerate([
            ('entry "../x": the path leads outside', layer(file("../x"))),
            ("the path leads outside", layer(file("a/.wh..."))),
            ("hard link: the path leads outside", layer(hard_link("x", "../x"))),
            ('entry "x": ', layer(hard_link("x", f"{outside}/kept"))),
            ('entry "out/x": ', layer(symlink("out", str(outside)), file("out/.wh.kept"), file("out/x"))),
            ("more than 256 levels deep", layer(file("a/" * 300 + "x"))),
            ("larger than 256 GiB", huge),
            ("Truncated", layer(file("x", bytes(5000)))[:2000]),
            ("Damaged", b"text" * 500),
        ]):
            self.refused(publish(f"app:bad{number}", Image([layer(file("name", "bad"))[:1024] + content])), reason)
        self.assertEqual([(path.name, path.stat().st_nlink) for path in outside.iterdir()], [("kept", 1)])

    def test_a_pull_resumes_after_a_kill(self) -> None:
        own = small_node(self)
        for victim in ("plugin", "plugin and damage", "agent", "unpacker"):
            with self.subTest(victim):
                lower = named(victim)
                image = lower.extend(file(victim, os.urandom(MIB)), file("last", "complete"))
                blob, resume = top_blob(image), stall(image)
                run = own.run(publish(f"app:{blob[7:]}", image), "cat /last", restarts=int(victim == "unpacker"))
                wait_for("a partial layer", lambda: list(own.store.glob(f"pulls/*/*/overlay/upper/{victim}")))
                wait_for("the lower layer", lambda: list(own.store.glob(f"pulls/*/staged-*/*-{top_blob(lower)[7:]}")))
                del proxy.faults[blob]
                if victim.endswith("damage"):
                    with open(next(own.store.glob(f"pulls/*/blobs/sha256/{blob[7:]}")), "r+b") as partial:
                        partial.write(bytes(100))
                if victim == "agent":
                    own.kill9()
                    own.start()
                    resume.set()
                else:
                    pattern = " unpack alone " if victim == "unpacker" else "drover-driver-oci"
                    os.kill(min(own.find_processes(pattern)), signal.SIGKILL)
                self.assertEqual(run.output(), "complete")
                resume.set()
                self.assertEqual(proxy.requests(top_blob(lower)), 1)
                if victim != "agent":
                    self.assertEqual([bool(wanted) for wanted in proxy.ranges(blob)],
                                     [False, True] + [False] * victim.endswith("damage"))
                self.assertEqual(own.find_processes(" unpack "), [])
                self.assertEqual(list(own.store.glob("pulls/*")), [])


def small_node(case: unittest.TestCase, config: str = "") -> ImageNode:
    """Returns an agent whose store is a file system of about 40 MiB."""
    own = ImageNode(registry.env, config)
    own.store.mkdir(parents=True)
    disk = f"{own.dir}/disk"
    subprocess.run([require_program("mkfs.ext4"), "-q", "-m0", "-O", "^has_journal", disk, "44M"], check=True,
                   capture_output=True)
    subprocess.run(["mount", "-o", "loop,nobarrier", disk, own.store], check=True)
    case.enterContext(own)
    return own


class Collection(unittest.TestCase):
    def test_images_in_use_survive_restarts_and_another_plugin(self) -> None:
        config = 'gc { image_delay = "1ms" }'
        first, second = small_node(self, config), ImageNode(registry.env, config)
        second.store.parent.mkdir(parents=True)
        second.store.symlink_to(first.store)
        self.enterContext(second)
        running = first.run(publish("gc:latest", named("used")), "trap 'cat /name; exit' TERM; sleep 999 & wait")
        first.wait_processes("^sleep 999", 1)
        first.kill9()
        os.kill(first.wait_processes("drover-driver-oci", 1)[0], signal.SIGKILL)

        def collect(on: ImageNode) -> None:
            self.assertEqual(on.run(publish("gc:1", named("unused"))).output(), "unused")
            wait_for("the collection", lambda: "unused" not in on.cached())
            self.assertIn("used", on.cached())
        self.assertEqual(second.run(publish("gc:latest", named("newer"))).output(), "newer")
        collect(second)
        collect(first.start())
        running.stop()
        self.assertEqual(running.output(), "used")
        wait_for("an empty store", lambda: list(first.store.glob("*/*")) == [first.store / "delays/oci"])

    def test_disk_space(self) -> None:
        own = small_node(self, 'gc { image_delay = "1000000h" }')

        def run(name: str, mib: int) -> ImageJob:
            wait_for("the release of all images", lambda: not list(own.store.glob("holds/*")))
            return own.run(publish(f"app:{name}", named(name, file("data", b"x" * mib * MIB))))
        for name in ("oldest", "older"):
            run(name, 10).output()
        wait_for("the release of all images", lambda: not list(own.store.glob("holds/*")))
        for record in own.store.glob("records/*"):
            os.utime(record, (0, record.stat().st_mtime - 3600))
        run("low", 14).output()
        wait_for("the least recently used image to go", lambda: own.cached() == {"older", "low"})
        self.assertEqual((run("fits-alone", 25).output(), own.cached()), ("fits-alone", {"fits-alone"}))
        self.assertIn("not enough disk space", run("too-big", 45).failure())
        self.assertEqual((own.cached(), list(own.store.glob("pulls/*"))), (set(), []))

        latest = publish("app:latest", named("latest"))
        own.run(latest).output()
        free = os.statvfs(own.store)
        (own.store / "filler").write_bytes(bytes(free.f_bavail * free.f_frsize - MIB // 2))
        self.assertEqual(own.run(latest).output(), "latest")

    def test_low_space_spares_a_recently_interrupted_pull(self) -> None:
        own = small_node(self, 'gc { image_delay = "1h" }')
        own.run(publish("app:base", named("base"))).output()
        image = named("resumed")
        self.addCleanup(stall(image).set)
        pulling = own.run(publish("app:resumed", image))
        wait_for("the download", lambda: proxy.requests(top_blob(image)))
        (pull,), (record,) = own.store.glob("pulls/*"), own.store.glob("records/*")
        os.utime(pull, (0, 0))
        wait_for("the pull to renew its time", lambda: pull.stat().st_mtime)
        free = os.statvfs(own.store)
        (own.store / "filler").write_bytes(bytes(free.f_bavail * free.f_frsize - 2 * MIB))
        pulling.stop()

        def expire(path: Path) -> None:
            os.utime(path, (0, path.stat().st_mtime - 120))
            own.run(f"{proxy.host}/app:missing").failure()  # triggers a collection
            wait_for("the collection", lambda: not path.exists())
        expire(record)
        self.assertTrue(pull.exists())
        expire(pull)

    def test_a_damaged_record_or_a_missing_layer_is_pulled_again(self) -> None:
        own, name = small_node(self, "gc { image = false }"), publish("app:base", named("base"))
        own.run(name).output()
        next(own.store.glob("layers/*/name")).parent.rename(own.store / "trash/lost")
        self.assertEqual(own.run(name).output(), "base")
        next(own.store.glob("records/*")).write_text("{")
        self.assertEqual(own.run(name).output(), "base")


if __name__ == "__main__":
    unittest.main(verbosity=2)
