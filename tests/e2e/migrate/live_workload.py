# SPDX-License-Identifier: Apache-2.0
"""Services that must not notice a move: their job files, a client that keeps calling them, and their processes."""
import contextlib
import http.client
import threading
import urllib.request
from pathlib import Path

from drover import stat_fields, wait_for

MARKER = "live-workload"
# Serves the task's local directory, and logs consecutive numbers.
SCRIPT = (f": {MARKER}; trap exit TERM INT; /bin/busybox httpd -f -p $NOMAD_PORT_www -h $NOMAD_TASK_DIR & "
          "while :; do echo $((i += 1)); /bin/busybox usleep 50000; done")
PERIODIC = """
job "periodic" {
  type = "batch"
  periodic {
    crons            = ["*/2 * * * * * *"]
    prohibit_overlap = true
  }
  group "g" {
    task "t" {
      driver = "raw_exec"
      config { command = "/bin/true" }
    }
  }
}
"""


def service_job(name: str, driver: str, mode: str, config: str = "") -> str:
    """Returns a job with one allocation on each of two nodes. Its page is a Vault secret followed by a variable."""
    return f"""
job "{name}" {{
  constraint {{ distinct_hosts = true }}
  update {{ min_healthy_time = "100ms" }}
  group "g" {{
    count = 2
    network {{
      mode = "{mode}"
      port "www" {{}}
    }}
    service {{
      name     = "{name}"
      provider = "nomad"
      port     = "www"
      check {{
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "30s"
      }}
    }}
    task "t" {{
      driver = "{driver}"
      config {{
        command = "/bin/busybox"
        args    = ["sh", "-c", "{SCRIPT}"]
        {config}
      }}
      vault {{ role = "nomad-workloads" }}
      template {{
        destination = "local/index.html"
        splay       = "1ms"
        data        = <<END
{{{{ with secret "kv/page" }}}}{{{{ .Data.text }}}}{{{{ end }}}}
{{{{ with nomadVar "nomad/jobs" }}}}{{{{ .text }}}}{{{{ end }}}}
END
      }}
    }}
  }}
}}
"""


def fetch(url: str) -> list[str]:
    with urllib.request.urlopen(url, timeout=30) as response:
        return list(response.read().decode().split())


def task_pids() -> set[int]:
    """Returns the main process of each service task. A shell's short-lived forks are left out."""
    parents = {}
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if MARKER.encode() in (path / "cmdline").read_bytes() and (fields := stat_fields(path.name)):
                parents[int(path.name)] = int(fields[1])
    return {pid for pid, parent in parents.items() if parent not in parents}


class Traffic(threading.Thread):
    """Requests each URL in turn, without retries, and records every response that is not `page`."""

    def __init__(self, urls: list[str], page: list[str]) -> None:
        super().__init__()
        self.urls, self.page = urls, page
        self.failures: list[str] = []
        self.rounds = 0
        self._ended = threading.Event()
        self.start()

    def run(self) -> None:
        while not self._ended.wait(0.02):
            for url in self.urls:
                try:
                    if (page := fetch(url)) != self.page:
                        self.failures.append(f"{url}: {page}")
                except (OSError, http.client.HTTPException) as error:
                    self.failures.append(f"{url}: {error!r}")
            self.rounds += 1

    def wait_for_round(self) -> None:
        begun = self.rounds
        wait_for("a whole round of requests", lambda: self.rounds > begun + 1)

    def stop(self) -> None:
        self._ended.set()
        self.join()
