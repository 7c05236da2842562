# SPDX-License-Identifier: Apache-2.0
"""installed_test.py ROOT CLASS...: tests drover as installed in the root file system ROOT.
distributions.py prepares the root for each class, and starts this test."""
import functools
import http.server
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest
import uuid
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from distributions import ARCHIVE_PREFIX, PACKAGE, PLUGIN_DIR, RPM
from drover import Agent, job, task, wait_for
from image_builder import busybox_image, file
from image_registry import ImageRegistry
from linkage import GLIBC
from releases import RELEASES
from root_systems import DEBIAN_CA_BUNDLE, ENTER_ROOT, RHEL_CA_BUNDLE
from runtime_probe import build_runtime_probe
from steps import SOURCE

CONFIG = "etc/drover.d/agent.hcl"


class InRoot(unittest.TestCase):
    root: Path

    def inside(self, *command: str | Path, code: int = 0) -> str:
        done = subprocess.run([ENTER_ROOT, self.root, *command], stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def scratch(self) -> Path:
        """Returns a directory that has the same path inside the root."""
        return Path(self.enterContext(tempfile.TemporaryDirectory()))


class Installation(InRoot):
    """The tests that the packages and the archive share."""
    prefix: str

    def output_of(self, spec: dict[str, Any], config: str = "") -> str:
        """Runs a task to completion under a new agent, and returns its standard output."""
        agent = Agent(config, host=SimpleNamespace(address="127.0.0.1", enter=[ENTER_ROOT, self.root]))
        agent.program = f"/{self.prefix}/bin/drover"
        self.addCleanup(agent.destroy)
        try:
            agent.start(ready=False)
            wait_for("the driver", lambda: any(agent.driver_healthy(node, spec["Driver"])
                                               for node in agent.get("/v1/nodes")))
            agent.run_job(job("once", [spec], kind="batch"))
            alloc = agent.wait_status("once", "complete")[0]
        except AssertionError:
            print(agent.log())
            raise
        log = f"/v1/client/fs/cat/{alloc['ID']}?path=alloc/logs/{spec['Name']}.stdout.0"
        return str(wait_for("the task's output", lambda: agent.get(log)).decode())

    def check_driver(self, driver: str) -> None:
        # A task that can read this marker sees the test's root file system rather than the host's.
        marker = str(uuid.uuid4())
        (self.root / "etc/test-marker").write_text(marker)
        (self.root / "etc/test-marker").chmod(0o644)
        script = "echo $(cat /etc/test-marker; env | grep ^LD_)"
        self.assertEqual(self.output_of(task("cat", driver, "/bin/sh", ["-c", script])), marker + "\n")

    def host_libraries(self) -> set[str]:
        """Returns the libraries that the programs load from outside the installation."""
        listing = self.inside("sh", "-c", 'cd "/$0" && ldd bin/drover libexec/drover/*confined lib/drover/plugins/*',
                              self.prefix)
        self.assertNotIn("not found", listing)
        return {name for name, path in re.findall(r"(\S+) => (.+) \(0x", listing)
                if os.path.dirname(os.path.normpath(path)) != f"/{self.prefix}/lib/drover"}

    def test_only_glibc_comes_from_the_host(self) -> None:
        libraries = self.host_libraries()
        self.assertIn("libc.so.6", libraries)
        self.assertEqual([name for name in libraries if not GLIBC.fullmatch(name)], [])

    def test_the_init_and_the_slurm_commands_are_included(self) -> None:
        libexec = f"/{self.prefix}/libexec/drover"
        self.inside("test", "-x", f"{libexec}/drover-init")
        for command in ("sacct", "sacctmgr", "salloc", "sbatch", "scancel", "scontrol", "sinfo", "squeue", "srun"):
            self.assertEqual(self.inside("realpath", f"{libexec}/slurm/{command}"), f"/{self.prefix}/bin/drover\n")
        self.assertIn("sbatch", self.inside(f"{libexec}/slurm/sbatch", "--help"))

    def test_a_raw_exec_job_completes(self) -> None:
        self.check_driver("raw_exec")

    def test_the_confined_helper_unpacks_an_artifact(self) -> None:
        served = self.scratch()
        (served / "file").write_text("unpacked")
        shutil.make_archive(str(served / "files"), "xztar", served, "file")
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(served))
        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        artifact = {"GetterSource": f"http://127.0.0.1:{server.server_port}/files.tar.xz"}
        spec = task(command="/bin/cat", args=["local/file"], Artifacts=[artifact])
        self.assertEqual(self.output_of(spec), "unpacked")

    def test_the_manual_and_the_licences_are_included(self) -> None:
        share = self.root / self.prefix / "share"
        pages = [f"doc/drover/{page.relative_to(SOURCE)}" for page in SOURCE.glob("docs/**/*.md")]
        for name in (*pages, "doc/drover/LICENSE", "drover/drover.service", "drover/drover-tasks.service",
                     "drover/proto/plugin/driver.proto", "man/man1/drover.1.gz"):
            self.assertTrue((share / name).is_file(), name)
        notices = share / "doc/drover/notices"
        sources = {line.partition("=")[0] for line in (notices / "SOURCES").read_text().splitlines()}
        self.assertLessEqual({"abseil", "fmtlib", "glibc", "grpc", "musl", "protobuf", "re2", "c-ares", "curl", "icu",
                              "libarchive", "libcgroup", "libxcrypt", "nettle", "openssl", "zlib"}, sources)
        for source in sources:
            self.assertIn(b"copyright", (notices / f"{source}.txt").read_bytes().lower())
        self.assertIn("== preact ", (notices / "web-ui.txt").read_text())
        self.assertIn("LESSER GENERAL PUBLIC", (notices / "common-licenses/LGPL-2.1").read_text())


class Archive(Installation):
    prefix = ARCHIVE_PREFIX

    def test_a_plugin_built_with_the_sdk_runs_a_task(self) -> None:
        spec = task(driver="script", Config={"script": "echo portable"})
        config = f'plugin_dir = "/{PLUGIN_DIR}"\nplugin "drover-driver-script" {{}}'
        self.assertEqual(self.output_of(spec, config), "portable\n")


class WithDependencies(Installation):
    """Adds the tests that need runc and the system's CAs."""

    def is_rhel(self) -> bool:
        return (self.root / RHEL_CA_BUNDLE).exists()

    def test_an_exec_job_completes(self) -> None:
        self.check_driver("exec")

    def test_an_oci_job_pulls_over_https_with_the_systems_cas(self) -> None:
        registry = self.enterContext(ImageRegistry(password=False))
        with open(self.root / (RHEL_CA_BUNDLE if self.is_rhel() else DEBIAN_CA_BUNDLE), "a") as bundle:
            bundle.write(Path(registry.cert).read_text())
        image = registry.push("app:1", busybox_image().extend(file("message", "pulled"), Cmd=["cat", "/message"]))
        self.assertEqual(self.output_of(task(driver="oci", Config={"image": image})), "pulled")

    def test_doctor_names_the_systems_package_manager(self) -> None:
        config = self.scratch() / "agent.hcl"
        config.write_text(f'data_dir = "{config.parent}/data"\nbind_addr = "127.0.0.1"\n'
                          'client { options = { "driver.allowlist" = "exec" } }\n'
                          'plugin "exec" {\nconfig { runtime = "no-runc" }\n}\n')
        self.assertIn(f"`{'dnf' if self.is_rhel() else 'apt'} install runc`",
                      self.inside(f"/{self.prefix}/bin/drover", "doctor", "-config", config, code=1))


class ArchiveOnRhel(Archive, WithDependencies):
    def test_the_c_library_is_rhel_9s(self) -> None:
        self.assertEqual(self.inside("getconf", "GNU_LIBC_VERSION"), "glibc 2.34\n")

    def test_exceptions_and_random_numbers_work_in_the_bundled_libraries(self) -> None:
        program = build_runtime_probe(self.scratch())
        self.inside("env", f"LD_LIBRARY_PATH=/{self.prefix}/lib/drover", program)
        self.inside("env", "LD_BIND_NOW=1", "LD_PRELOAD=libcurl.so.4", f"/{self.prefix}/bin/drover", "version")


class Package(WithDependencies):
    prefix = "usr"

    def test_a_fresh_installation_starts_no_cluster(self) -> None:
        self.assertEqual(list(self.root.glob("etc/systemd/**/drover.service")), [])
        self.assertRegex(self.inside("drover", "agent", "-config", "/etc/drover.d", code=1), "server.*client")

    def test_a_server_runs_as_the_drover_user_and_listens_on_loopback(self) -> None:
        advertise = "\n".join(f'{name} = "127.0.0.1"' for name in ("http", "rpc", "serf"))
        (self.root / "server.hcl").write_text(f"advertise {{\n{advertise}\n}}\n")
        self.inside("install", "--directory", "--owner=drover", "/var/lib/drover")
        server = self.enterContext(subprocess.Popen([
            ENTER_ROOT, self.root, "setpriv", "--reuid=drover", "--regid=drover", "--clear-groups",
            "drover", "agent", "-server", "-bootstrap-expect=1", "-config=/etc/drover.d", "-config=/server.hcl"]))
        self.addCleanup(server.kill)
        wait_for("a leader", lambda: "leader" in self.inside("sh", "-c", "drover operator raft list-peers 2>&- || :"))
        sockets = subprocess.check_output(["ss", "-H", "--listening", "--numeric", "--tcp", "--udp"], text=True)
        addresses = {re.sub(r"\[::ffff:(.*)\]", r"\1", row.split()[4]) for row in sockets.splitlines()}
        self.assertEqual(addresses, {f"127.0.0.1:{port}" for port in (4646, 4647, 4648)})

    def test_the_container_configuration_is_valid(self) -> None:
        self.inside("drover", "config", "validate", "/usr/share/drover/container.hcl")


class DebianPackage(Package):
    def test_either_runtime_satisfies_it(self) -> None:
        self.assertIn("runc | crun", self.inside("dpkg-deb", "--field", f"/{PACKAGE}", "Depends"))

    def test_the_installed_size_counts_no_link_as_a_copy(self) -> None:
        unpacked = self.scratch()
        self.inside("dpkg-deb", "--extract", f"/{PACKAGE}", unpacked)
        actual_kib = sum(path.lstat().st_size for path in unpacked.rglob("*")) / 1024
        stated_kib = int(self.inside("dpkg-deb", "--field", f"/{PACKAGE}", "Installed-Size"))
        self.assertAlmostEqual(stated_kib / actual_kib, 1, delta=0.05)


class Rpm(Package):
    def test_its_dependencies_name_no_library_but_glibc(self) -> None:
        required = self.inside("rpm", "--query", "--package", "--requires", f"/{RPM}").splitlines()
        self.assertEqual({name for name in required if not name.startswith("rpmlib(")},
                         {"/bin/sh", "ca-certificates", "coreutils", "findutils", "glibc >= 2.34", "iptables",
                          "(runc or crun)", "shadow-utils", "tzdata"})
        self.assertNotIn(".so", self.inside("rpm", "--query", "--provides", "drover"))

    def test_the_installed_files_are_intact(self) -> None:
        self.inside("rpm", "--verify", "--nodeps", "drover")

    def test_a_deleted_configuration_stays_deleted_until_the_state_is_removed(self) -> None:
        (self.root / CONFIG).unlink()
        for between, expected in ((":", False), ("rm -r /var/lib/drover", True)):
            self.inside("sh", "-ec", f"rpm --erase drover; {between}; rpm --install --nodeps /{RPM}")
            self.assertEqual((self.root / CONFIG).exists(), expected)


class Upgrade(InRoot):
    """dpkg has no standard input here, so a prompt about a configuration file fails the test."""

    def install_released(self, commit: str) -> None:
        """Installs a package that has the release's configuration and maintainer scripts, but not its programs."""
        work = self.scratch()
        files = subprocess.check_output(["git", "-C", SOURCE, "archive", f"{commit}:packaging"])
        subprocess.run(["tar", "-C", work, "--no-same-permissions", "-x"], input=files, umask=0o022, check=True)
        # Where agent.hcl is no conffile, postinst copies it into place.
        config = CONFIG if (work / "debian/conffiles").exists() else "usr/share/drover/agent.hcl"
        for name, target in (("debian", "DEBIAN"), ("agent.hcl", config),
                             ("drover.service", "lib/systemd/system/drover.service")):
            os.renames(work / name, work / "package" / target)
        (work / "package" / CONFIG).parent.mkdir(parents=True, exist_ok=True)
        (work / "package/DEBIAN/control").write_text(
            "Package: drover\nVersion: 0.1.0\nArchitecture: all\nMaintainer: nobody\nDescription: released layout\n")
        self.inside("dpkg-deb", "--build", work / "package")
        self.inside("dpkg", "--purge", "drover")
        self.inside("dpkg", "--install", work / "package.deb")
        self.assertTrue((self.root / CONFIG).exists())

    def check_install_keeps_configuration(self) -> None:
        def configuration() -> dict[Path, str]:
            return {path: path.read_text() for path in (self.root / CONFIG).parent.iterdir()}
        before = configuration()
        self.inside("dpkg", "--install", f"/{PACKAGE}")
        self.assertEqual(configuration(), before)

    def test_an_unmodified_configuration_is_kept(self) -> None:
        for commit in RELEASES:
            self.install_released(commit)
            self.check_install_keeps_configuration()

    def test_an_edited_configuration_is_kept_until_a_purge(self) -> None:
        self.install_released("e55347d7")
        (self.root / CONFIG).write_text('data_dir = "/srv/drover"\n')
        self.check_install_keeps_configuration()
        (self.root / CONFIG).with_name("cluster.hcl").touch()
        self.inside("dpkg", "--remove", "drover")
        self.assertTrue((self.root / CONFIG).exists())
        self.assertIn("drover-purge.libs/libcrypto", self.inside("ldd", "/usr/libexec/drover-purge"))
        self.check_install_keeps_configuration()
        self.inside("dpkg", "--purge", "drover")
        self.assertEqual(list(self.root.glob("usr/lib*/drover*")), [])
        self.assertFalse((self.root / CONFIG).parent.exists())

    def test_a_deleted_configuration_stays_deleted(self) -> None:
        self.install_released("e55347d7")
        (self.root / CONFIG).unlink()
        self.check_install_keeps_configuration()


if __name__ == "__main__":
    InRoot.root = Path(sys.argv.pop(1))
    unittest.main(verbosity=2)
