# SPDX-License-Identifier: Apache-2.0
"""A minimal checkout for running the repository's scripts unmodified, with setup and build stubbed out.

Scripts run in new network, mount and PID namespaces, so the default ports are free and nothing outlives the test.
"""
import os
import shutil
import subprocess
import tempfile

from drover import BUILD

SOURCE = os.environ.get("DROVER_SOURCE_DIR") or os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")


class Checkout:
    def __init__(self, *files: str) -> None:
        self.dir = tempfile.mkdtemp(prefix="drover-checkout-", dir="/var/tmp")
        for name in ("tools/steps.sh", "tools/agents.sh", "tools/machine.sh", *files):
            os.makedirs(os.path.dirname(f"{self.dir}/{name}"), exist_ok=True)
            shutil.copy(f"{SOURCE}/{name}", f"{self.dir}/{name}")
        os.makedirs(f"{self.dir}/build/release")
        os.mkdir(f"{self.dir}/bin")
        with open(f"{self.dir}/tools/steps.sh", "a", encoding="utf-8") as steps:
            steps.write("probe_npm() { :; }\nrequire_disk_space() { :; }\n")
        for name in ("tools/setup", "tools/build_progress.py", "bin/cmake"):
            self.write(name, "#!/bin/sh\n", 0o755)
        os.chmod(self.dir, 0o755)

    def write(self, name: str, text: str, mode: int) -> None:
        with open(f"{self.dir}/{name}", "w", encoding="utf-8") as file:
            file.write(text)
        os.chmod(f"{self.dir}/{name}", mode)

    def run(self, text: str, seconds: float) -> str:
        """Runs a shell script as root and returns its output. Fails at the first failing command."""
        self.write("script", f"""set -e
ip link set lo up
ip link add eth0 type bridge
ip addr add 192.0.2.2/24 dev eth0
ip link set eth0 up
ip route add default via 192.0.2.3
mount --bind {os.path.realpath(BUILD)} {self.dir}/build/release
mount -t tmpfs tmpfs /tmp  # where other -dev agents may have left something
chmod 1777 /tmp
cd {self.dir}
{text}
""", 0o755)
        with open(f"{self.dir}/output", "w+", encoding="utf-8") as output:
            try:
                subprocess.run(["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child",
                                "sh", f"{self.dir}/script"], stdin=subprocess.DEVNULL, stdout=output,
                               stderr=subprocess.STDOUT, timeout=seconds, check=True)
            except subprocess.SubprocessError as error:
                output.seek(0)
                raise AssertionError(f"{error}\n{output.read()}") from None
            output.seek(0)
            return output.read()

    def remove(self) -> None:
        shutil.rmtree(self.dir)
