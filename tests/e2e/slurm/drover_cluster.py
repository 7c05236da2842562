# SPDX-License-Identifier: Apache-2.0
"""Starts drover with ACLs and a `baseline` namespace, and puts its Slurm commands on the user's PATH."""
import os
import re
from pathlib import Path
from typing import Any

from batch_cluster import ACCOUNT, CPUS, FEATURES, GPUS, MEMORY_MB, USERS, BatchCluster
from drover import wait_for
from network import BRIDGE_ADDRESS, run
from require import BUILD
from token_agent import TokenAgent

CLIENT = """name = "{name}"
client {{
  network_interface = "eth0"
  memory_total_mb   = {memory}
  meta {{ features = "{features}" }}
  host_volume "home" {{ path = "{homes}" }}
  host_volume "software" {{ path = "{software}" }}
}}
"""
NAMESPACE = """name = "{name}"
isolation = "baseline"
runs {{
  volume "home" {{ path = "{homes}" }}
  volume "software" {{
    path      = "{software}"
    read_only = true
  }}
  {site_policy}
  users = {{ {users} }}
}}
"""
SITE_POLICY = """partition "debug" {
    nodes                = ["node2"]
    max_time_limit       = "30m"
    default_cpus_per_gpu = 3
  }
  partition "fast" { nodes = ["node1"] }
  user_namespaces = true"""
# Preloaded into agents whose cores are simulated. A cpuset with cores that the machine lacks stays as it was.
SIMULATED_CORES = """#include <errno.h>
#include <linux/magic.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

ssize_t write(int fd, const void* data, size_t size) {
    const ssize_t written = syscall(SYS_write, fd, data, size);
    struct statfs where;
    if (written >= 0 || (errno != ERANGE && errno != EINVAL) || fstatfs(fd, &where) != 0) return written;
    return where.f_type == CGROUP_SUPER_MAGIC || where.f_type == CGROUP2_SUPER_MAGIC ? (ssize_t)size : -1;
}
"""
POLICY = 'namespace "{name}" {{ policy = "write" }}\nnode {{ policy = "read" }}'


class LoginHost:
    address = BRIDGE_ADDRESS
    enter: list[str] = []


class DroverCluster(BatchCluster):
    server_config = 'server { heartbeat_grace = "1h" }'
    client_config = ""
    site_policy = SITE_POLICY

    def start(self) -> None:
        run("cc", "-shared", "-fPIC", "-o", f"{self.root}/cores.so", str(self.write("cores.c", SIMULATED_CORES)))
        paths = {"homes": self.home.parent, "software": self.software}
        server = self.server = self.agent(self.server_config, client=False, host=LoginHost)
        server.token = wait_for("the ACL bootstrap", lambda: server.put("/v1/acl/bootstrap"))["SecretID"]
        self.clients = {name: self.client(name, **paths) for name in self.nodes}
        for client in self.clients.values():
            client.token = server.token
            client.wait_ready()
        wait_for("the GPUs", lambda: all(server.get(f"/v1/node/{node['ID']}")["NodeResources"]["Devices"]
                                         for node in server.get("/v1/nodes")))
        wait_for("the feature level", lambda: "raised the feature level" in server.log())
        users = ", ".join(f'{name} = "{uid}:{uid}"' for name, (uid, _) in USERS.items())
        for name, (_, account) in USERS.items():
            namespace = NAMESPACE.format(name=account, users=users, site_policy=self.site_policy, **paths)
            server.cli("namespace", "apply", "-", stdin=namespace)
            server.put(f"/v1/acl/policy/{account}", {"Name": account, "Rules": POLICY.format(name=account)})
            token = server.put("/v1/acl/token", {"Name": name, "Type": "client", "Policies": [account]})
            self.user_env[name] |= {"DROVER_TOKEN": token["SecretID"], "DROVER_NAMESPACE": account}
        self.callback(self.print_task_errors)
        # The user may have no access to the build. Tasks do not see this path, like an archive's in /opt.
        prefix = self.root / "drover"
        prefix.mkdir()
        self.mount("-o", "bind,ro", BUILD, str(prefix))
        self.env |= {"DROVER_ADDR": server.address, "PARTITION": "default",
                     "PATH": f"{prefix}/libexec/drover/slurm:{prefix}/bin:{self.env['PATH']}"}

    def restart(self) -> None:
        for agent in (self.server, *self.clients.values()):
            agent.stop()
            agent.start(ready=False)

    def print_task_errors(self) -> None:
        """Prints the errors that reached no output file, such as those of a job that could not start."""
        for alloc in self.server.get(f"/v1/allocations?namespace={ACCOUNT}"):
            if alloc["ClientStatus"] == "failed":
                log = self.server.cli("alloc", "logs", "-stderr", f"-namespace={ACCOUNT}", alloc["ID"], ok=False).stdout
                errors = [event["DisplayMessage"] for state in (alloc["TaskStates"] or {}).values()
                          for event in state["Events"] if "Failure" in event["Type"]]
                if log or errors:
                    print(f"{alloc['JobID']} on {alloc['NodeName']}:", log.strip(), *errors)

    def client(self, name: str, **paths: object) -> TokenAgent:
        nvml = f"{BUILD}/lib/drover/fake-nvml"
        assert os.path.isdir(nvml), f"{nvml} is not built (run ./run-tests build)"
        gpus = self.write(f"gpus-{name}", "".join(
            f"gpu uuid=GPU-{name}-{i} name=A100 bus={i + 1} minor={i} mib=40960 used_mib=100 utilization=87\n"
            for i in range(GPUS)))
        env = {"LD_LIBRARY_PATH": nvml, "DROVER_FAKE_GPUS": str(gpus), "HWLOC_SYNTHETIC": f"pack:1 core:{CPUS} pu:1",
               "LD_PRELOAD": f"{self.root}/cores.so"}
        config = CLIENT.format(name=name, memory=MEMORY_MB, features=FEATURES[name], **paths) + self.client_config
        return self.agent(config, env=env, server=False, servers=[f"{BRIDGE_ADDRESS}:{self.server.rpc}"],
                          host=self.nodes[name])

    def agent(self, config: str, **options: Any) -> TokenAgent:
        agent = TokenAgent("acl { enabled = true }\n" + config, **options)
        self.push(agent)
        # Capacity must follow from the simulated cores, so that both systems run as many jobs at once.
        file = Path(agent.config)
        file.write_text(re.sub(r"cpu_total_compute = \d+", "", file.read_text()))
        agent.start(ready=False)
        return agent
