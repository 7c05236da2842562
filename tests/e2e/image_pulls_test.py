# SPDX-License-Identifier: Apache-2.0
"""Tests pulls from docker-registry, with bearer tokens, through a proxy that injects faults.

No job here may restart. `Docker` runs the jobs of `Oci` on dockerd, to show that the two behave alike.
"""
import gzip
import json
import os
import shutil
import ssl
import tarfile
import unittest
from typing import Any

from dockerd import Dockerd
from drover import Agent, task, wait_for
from image_builder import ARCHITECTURE, Image, busybox_image, compress, digest, directory, file, layer, symlink
from image_node import ImageJob, ImageNode
from image_registry import AUTH, BASIC, DOCKER, OCI, ImageRegistry
from registry_proxy import SLOW_START_SECONDS, Fault, Misbehaviour, RegistryProxy
from require import require, require_program

require(os.geteuid() == 0, "needs root")

registry = ImageRegistry(bearer=True)
registry.env["SSL_CERT_FILE"] = registry.env["SSL_CERT_DIR"] = "/nonexistent"  # loading the system's CAs is slow
registry.env["PATH"] = f"{registry.dir}:{os.environ['PATH']}"
proxy, storage = RegistryProxy(registry), RegistryProxy(registry, tokens=False)
node = ImageNode(registry.env, f'gc {{ image_delay = "1h" }}\nauth {{ config = "{registry.auth_file}" }}')

# The responses to consecutive requests for a layer, and whether a pull by Docker 20.10 survives them too.
LAYER_FAULTS: dict[str, tuple[list[Fault], bool]] = {
    "unavailable": ([503], True),
    "forbidden": ([403], True),
    "missing": ([404], True),
    "bad-request": ([400], True),
    "changed": ([Misbehaviour.CHANGE_BYTES], False),
    "scanner-page": ([b"<html>scanning</html>"], False),
    "encoded": ([Misbehaviour.GZIP] * 2, False),
    "labelled": ([Misbehaviour.GZIP_LABEL], False),
    "range-refused": ([Misbehaviour.CUT, 416], True),
    "range-unknown": ([Misbehaviour.CUT, 501], True),
    "range-earlier": ([Misbehaviour.CUT, Misbehaviour.EARLIER_RANGE], True),
}


def setUpModule() -> None:
    registry.trust(proxy.host)
    unittest.enterModuleContext(registry)
    unittest.enterModuleContext(proxy)
    unittest.enterModuleContext(storage)
    unittest.enterModuleContext(node)


def sample(name: str) -> Image:
    return busybox_image().extend(file("data", os.urandom(200_000)), file("name", name))


def top_blob(image: Image) -> str:
    return digest(compress(image.layers[-1]))


def push_index(name: str, *manifests: dict[str, Any]) -> dict[str, Any]:
    return registry.push_manifest(name, {"schemaVersion": 2, "mediaType": OCI + "index.v1+json",
                                         "manifests": manifests})


class PullCase(unittest.TestCase):
    def start(self, name: str, **config: Any) -> ImageJob:
        return node.run(f"{proxy.host}/{name}", **config)

    def runs(self, tag: str, **config: Any) -> ImageJob:
        """Checks that the image app:TAG runs, and prints its tag."""
        run = self.start(f"app:{tag}", **config)
        self.assertEqual(run.output(), tag)
        return run

    def survives(self, tag: str, fault: Fault | list[Fault]) -> str:
        """Runs a new image whose top layer has the fault, and returns that layer's digest."""
        image = sample(tag)
        registry.push(f"app:{tag}", image)
        proxy.faults[top_blob(image)] = fault
        self.runs(tag)
        return top_blob(image)


class Oci(PullCase):
    def test_faulty_responses_for_a_layer(self) -> None:
        for tag, (faults, docker_survives) in LAYER_FAULTS.items():
            if docker_survives or not isinstance(self, Docker):
                with self.subTest(tag):
                    self.assertEqual(proxy.faults[self.survives(tag, list(faults))], [])

    def test_an_encoded_manifest(self) -> None:
        registry.push("encoded:v1", sample("v1"))
        proxy.faults["/encoded/manifests/"] = Misbehaviour.GZIP
        self.assertEqual(self.start("encoded:v1").output(), "v1")

    def test_wrong_sizes_with_right_digests(self) -> None:
        for tag, error in (("larger", 1000), ("smaller", -1000)):
            with self.subTest(tag):
                manifest = registry.upload("app", sample(tag))
                manifest["layers"][-1]["size"] += error
                registry.push_manifest(f"app:{tag}", manifest)
                self.runs(tag)

    def test_configuration_keys_in_any_case(self) -> None:
        registry.push("app:case", Image(sample("case").layers, {"user": "999", "ENV": ["PATH=/bin", "A=b"]}))
        self.assertEqual(self.start("app:case", script="echo $(id -u) $A").output(), "999 b")

    def test_paths_that_depend_on_other_entries(self) -> None:
        lower = sample("paths").extend(directory("old", mtime=1), symlink("link", "/nowhere"))
        for tag, entries, script, output in [
            ("time", [directory("old", mtime=1234), file("old/new")], "stat -c %Y /old", "1234"),
            ("dots", [file("opt/a/../w", "found")], "cat /opt/w", "found"),
            ("dangling", [file("link/a/b", "found")], "cat /link/a/b", "found"),
        ]:
            with self.subTest(tag):
                registry.push(f"app:{tag}", lower.extend(*entries))
                self.assertEqual(self.start(f"app:{tag}", script=script).output(), output)

    def test_a_layer_resumes_where_its_connection_broke(self) -> None:
        for blob in (self.survives("once", [Misbehaviour.CUT]), self.survives("always", Misbehaviour.CUT_UNLESS_RANGE)):
            self.assertRegex(proxy.ranges(blob)[-1] or "", r"^bytes=[1-9]\d+-")

    def test_an_expired_storage_url_is_renewed(self) -> None:
        storage.faults["/blobs/"] = [403]
        blob = self.survives("storage", storage.host)
        self.assertEqual((proxy.requests(blob), storage.requests(blob)), (2, 2))

    def test_an_unchanged_tag_costs_one_head_request(self) -> None:
        for content in ("first", "second"):
            registry.push_index("moving:latest", [busybox_image().extend(file("name", content))], "gzip")
            self.assertEqual(self.start("moving").output(), content)
        proxy.seen.clear()
        self.assertEqual(self.start("moving").output(), "second")
        self.assertEqual([(request.method, request.path.split("?")[0]) for request in proxy.seen],
                         [("GET", "/v2/"), ("GET", "/token"), ("HEAD", "/v2/moving/manifests/latest")])

    def test_an_oci_layer_in_a_docker_manifest(self) -> None:
        manifest = registry.upload("app", sample("mixed"))
        manifest["layers"][-1]["mediaType"] = OCI + "layer.v1.tar+gzip"
        registry.push_manifest("app:mixed", manifest)
        self.runs("mixed")

    def test_an_index_with_the_baseline_variant(self) -> None:
        platform = {"os": "linux", "architecture": ARCHITECTURE, "variant": "v1" if ARCHITECTURE == "amd64" else "v8"}
        entry = registry.push_manifest("app:variant", registry.upload("app", sample("variant")))
        push_index("app:variant", entry | {"platform": platform})
        self.runs("variant")

    def test_unusual_layers(self) -> None:
        device = file("node", type=tarfile.CHRTYPE, devmajor=1, devminor=3)
        for tag, content, compression in [
            ("device", layer(device, file("link", type=tarfile.LNKTYPE, linkname="node"), file("name", "device")), ""),
            ("unpadded", layer(file("name", "unpadded"))[:512 + len("unpadded")], "gzip"),
            ("xz", layer(file("name", "xz")), "xz"),
            ("bzip2", layer(file("name", "bzip2")), "bzip2"),
        ]:
            with self.subTest(tag):
                manifest = registry.upload("app", Image(busybox_image().layers + [content]))
                manifest["layers"][-1] |= registry.push_blob("app", compress(content, compression))
                registry.push_manifest(f"app:{tag}", manifest)
                self.runs(tag)

    def test_a_wrong_architecture_label(self) -> None:
        for label in ("x86_64", "s390x"):
            with self.subTest(label):
                registry.push(f"app:{label}", Image(sample(label).layers, architecture=label))
                self.runs(label)


class Docker(Oci):
    agent: Agent

    @classmethod
    def setUpClass(cls) -> None:
        require_program("dockerd")
        socket = cls.enterClassContext(Dockerd()).socket
        cls.agent = cls.enterClassContext(Agent(f'plugin "docker" {{\n config {{\n endpoint = "unix://{socket}"\n'
                                                'gc { image = false }\n}\n}'))
        wait_for("the driver", lambda: cls.agent.driver_healthy(cls.agent.get("/v1/nodes")[0], "docker"))

    def start(self, name: str, **config: Any) -> ImageJob:
        config |= {"image": f"{proxy.host}/{name}", "network_mode": "host",
                   "args": ["sh", "-ec", config.pop("script", "cat /name")]}
        return ImageJob(self.agent, task(driver="docker", Config=config))


class OciOnly(PullCase):
    """Cases that Docker 20.10 fails, and drover's own configuration and messages."""

    def set_auth(self, config: dict[str, Any]) -> None:
        registry.auth_file.write_text(json.dumps(config))
        self.addCleanup(registry.auth_file.write_text, "{}")

    def test_zstd_in_a_docker_manifest_below_nested_indexes(self) -> None:
        image = sample("nested")
        manifest = registry.upload("app", image)
        manifest["layers"][-1] = registry.push_blob("app", compress(image.layers[-1], "zstd")) | {
            "mediaType": DOCKER + "image.rootfs.diff.tar.zstd"}
        entry = registry.push_manifest("app:nested", manifest)
        self.runs("nested")
        inner = [push_index("app:nested", entry | {"platform": {"os": "linux", "architecture": architecture}})
                 for architecture in ("s390x", ARCHITECTURE)]
        push_index("app:nested", *inner)
        self.runs("nested", force_pull=True)

    def test_gzip_with_many_members(self) -> None:
        image = busybox_image().extend(file("data", os.urandom(1 << 20)), file("name", "members"))
        content, manifest = image.layers[-1], registry.upload("app", image)
        members = b"".join(gzip.compress(content[at:at + 100], 1) for at in range(0, len(content), 100))
        manifest["layers"][-1] |= registry.push_blob("app", members)
        registry.push_manifest("app:members", manifest)
        self.runs("members")

    def test_what_cannot_run_is_named(self) -> None:
        registry.push("app:lz4", Image([b"\x04\x22\x4d\x18" + bytes(1024)]), "")
        self.assertIn("found lz4 compression", self.start("app:lz4").failure())
        registry.push("app:label", Image(sample("label").layers, architecture="s390x"))
        self.assertIn("built for linux/s390x", self.runs("label").events())

    def test_a_token_expires_and_range_is_ignored(self) -> None:
        blob = self.survives("expiry", [Misbehaviour.CUT, Misbehaviour.EXPIRE_TOKENS, Misbehaviour.IGNORE_RANGE])
        self.assertEqual(proxy.requests(blob), 3)

    def test_the_manifest_and_the_token_are_requested_again(self) -> None:
        registry.push("app:flaky", sample("flaky"))
        proxy.faults |= {"/token": [429], "/manifests/flaky": [502]}
        self.runs("flaky")

    def test_a_cached_image_starts_while_the_registry_shows_a_maintenance_page_or_hangs(self) -> None:
        registry.push("outage:latest", sample("outage"))
        self.assertEqual(self.start("outage").output(), "outage")
        proxy.faults["/outage/manifests/"] = b"<html>maintenance</html>"
        run = self.start("outage")
        self.assertEqual(run.output(), "outage")
        self.assertIn("the response is not a manifest", run.events())
        registry.push("outage:latest", sample("newer"))
        with proxy.stalling("/outage/manifests/"):
            run = self.start("outage")
            self.assertEqual(run.output(), "outage")
            self.assertIn("did not answer within 15s", run.events())

    def test_layers_download_and_unpack_at_the_same_time(self) -> None:
        image = sample("lower").extend(file("name", "parallel"), file("ahead"))
        registry.push("app:parallel", image)
        with proxy.stalling(digest(compress(image.layers[1]))):
            run = self.start("app:parallel")
            wait_for("the upper layer", lambda: list(node.store.glob("pulls/*/*/overlay/upper/ahead")))
        self.assertEqual(run.output(), "parallel")

    def test_a_registry_or_repository_has_moved_to_a_host_with_its_own_tokens(self) -> None:
        registry.push("moved:1", sample("moved"))
        for path in ("/v2/", "/v2/moved/"):
            with self.subTest(path), RegistryProxy(registry) as front:
                registry.trust(front.host)
                front.faults[path] = proxy.host
                self.assertEqual(node.run(f"{front.host}/moved:1").output(), "moved")

    def test_an_encoded_layer_that_is_unpacked_during_its_download(self) -> None:
        self.survives("base", [])  # caches the lower layer, so that nothing delays the upper one
        image = sample("encoded")
        # The second pull finds the layer in the cache, but must prove that it can download it.
        configs: dict[str, dict[str, Any]] = {"first:1": {"auth": [AUTH]}, "second:1": {}}
        for name, config in configs.items():
            with self.subTest(name), RegistryProxy(registry) as front:
                registry.trust(front.host)
                registry.push(name, image)
                front.faults[top_blob(image)] = [Misbehaviour.SLOW_GZIP, Misbehaviour.GZIP]
                self.assertEqual(node.run(f"{front.host}/{name}", **config).output(), "encoded")
                self.assertEqual(front.faults[top_blob(image)], [])

    def test_other_hosts_get_only_their_own_credentials(self) -> None:
        image = sample("asking")
        registry.push("app:asking", image)
        with RegistryProxy(registry) as asking:
            proxy.faults[top_blob(image)] = asking.host
            self.runs("asking", auth=[AUTH])
            self.assertEqual([request.authorization for request in asking.seen],
                             [None, None, f"Bearer {asking.tokens.pop()}"])
            asking.login = f"Basic {BASIC}"
            self.set_auth({"auths": {asking.host: {"auth": BASIC}}})
            self.survives("own", asking.host)
        self.survives("silent", storage.host)
        self.assertEqual({request.authorization for request in storage.seen}, {None})
        self.assertEqual(proxy.requests("placeholder"), 0)

    def test_each_blob_comes_from_a_source_that_has_it(self) -> None:
        with RegistryProxy(registry) as mirror:
            conf = registry.containers / "registries.conf"
            self.addCleanup(conf.unlink)
            conf.write_text(f'[[registry]]\nlocation = "{proxy.host}"\n'
                            f'[[registry.mirror]]\nlocation = "{mirror.host}"\ninsecure = true')
            cases: list[tuple[Fault | list[Fault], int]] = [
                (404, 1), (503, 1), (Misbehaviour.CHANGE_BYTES, 1), ([503, Misbehaviour.CUT], 0)]
            for number, (fault, upstream_requests) in enumerate(cases):
                with self.subTest(fault):
                    image = sample(f"mirror{number}")
                    registry.push(f"app:mirror{number}", image)
                    mirror.faults[top_blob(image)] = fault
                    self.runs(f"mirror{number}")
                    self.assertEqual(proxy.requests(top_blob(image)), upstream_requests)

    def test_a_cache_may_take_the_whole_timeout_for_the_first_byte(self) -> None:
        image = sample("slow")
        registry.push("app:slow", image)
        proxy.faults[top_blob(image)] = Misbehaviour.SLOW_START
        with ImageNode(registry.env, f'pull_activity_timeout = "{SLOW_START_SECONDS * 1.95}s"') as own:
            self.assertEqual(own.run(f"{proxy.host}/app:slow").output(), "slow")

    def test_a_cached_image_starts_while_credentials_or_certificates_are_unusable(self) -> None:
        helper = registry.dir / "docker-credential-broken"
        helper.write_text("#!/bin/sh\necho session expired; exit 1")
        helper.chmod(0o755)
        registry.push("cached:latest", sample("cached"))
        with RegistryProxy(registry) as front:
            registry.trust(front.host)
            node.run(f"{front.host}/cached").output()
            shutil.rmtree(registry.containers / "certs.d" / front.host)
            for auth, cause in (({"credsStore": ""}, "certificate"), ({"credsStore": "broken"}, "session expired")):
                with self.subTest(cause):
                    self.set_auth(auth)
                    run = node.run(f"{front.host}/cached")
                    self.assertEqual(run.output(), "cached")
                    self.assertRegex(run.events(), f"Using the cached image.*{cause}")

    def test_keys_and_entries_of_the_auth_file(self) -> None:
        self.addCleanup(setattr, proxy, "login", None)
        registry.push("app:keys", sample("keys"))
        proxy.login = f"Basic {BASIC}"
        token = registry.token(["repository:app:pull"])
        proxy.tokens.add(token)
        right, wrong = {"auth": BASIC}, {"username": "other", "password": "wrong"}
        for auths in ({f"https://{proxy.host}/": right}, {f"https://{proxy.host}/project": right},
                      {f"{proxy.host}/ap": wrong, f"{proxy.host}/app": right, f"{proxy.host}0": wrong},
                      {proxy.host: {"registrytoken": token}}):
            with self.subTest(list(auths)):
                self.set_auth({"auths": auths})
                self.runs("keys", force_pull=True)
        helper = registry.auth_file.with_name("docker-credential-store")
        helper.write_text(f"#!/bin/sh\necho '{json.dumps({'Username': AUTH['username'], 'Secret': AUTH['password']})}'")
        helper.chmod(0o755)
        self.set_auth({"auths": {f"{proxy.host}/app": wrong}, "credsStore": "store"})
        self.runs("keys", force_pull=True)

    def test_passwords_and_identity_tokens(self) -> None:
        self.addCleanup(setattr, proxy, "login", None)
        registry.push("app:login", sample("login"))
        proxy.login = f"Basic {BASIC}"
        self.assertRegex(self.start("app:login").failure(), "access denied.*wrong login")
        self.runs("login", auth=[AUTH])
        proxy.login = "refresh me"
        self.set_auth({"auths": {proxy.host: {"identitytoken": proxy.login}}})
        self.runs("login")

    def test_client_certificates_and_insecure_and_blocked_registries(self) -> None:
        registry.push("app:tls", sample("tls"))
        conf = registry.containers / "registries.conf"
        self.addCleanup(conf.unlink, missing_ok=True)
        with RegistryProxy(registry) as front:
            name = f"{front.host}/app:tls"
            conf.write_text(f'[[registry]]\nlocation = "{front.host}"\nblocked = true')
            self.assertIn("is blocked", node.run(name).failure())
            self.assertEqual(front.seen, [])
            conf.write_text(f'[[registry]]\nlocation = "{front.host}"\ninsecure = true')
            self.assertEqual(node.run(name).output(), "tls")
            conf.unlink()
            front.context.load_verify_locations(registry.cert)
            front.context.verify_mode = ssl.CERT_REQUIRED
            registry.trust(front.host)
            node.run(name, force_pull=True).failure()
            for source, target in ((registry.cert, "client.cert"), (registry.key, "client.key")):
                shutil.copy(source, registry.containers / "certs.d" / front.host / target)
            self.assertEqual(node.run(name, force_pull=True).output(), "tls")


if __name__ == "__main__":
    unittest.main(verbosity=2)
