# SPDX-License-Identifier: Apache-2.0
"""The disturbances under which matrix_test.py runs each feature. Each consists of faults: generators that begin a
fault, yield, and end it."""
import os
import signal
from dataclasses import dataclass, replace
from typing import Callable, Iterator

from drover import ApiError, job, task, wait_for
from machine_agent import MachineAgent
from matrix_cluster import VAULT_TTL, Cluster
from servers import agree
from template_features import put_file
from workload import Effect, Feature, nothing

PLUGINS = ("drover-driver-raw_exec", "drover-driver-exec", "drover-device-mock", "csi-dirs")


@dataclass(frozen=True)
class Disturbance:
    name: str
    faults: tuple[Callable[[Cluster], Iterator[None]], ...] = ()  # begun in this order, ended in reverse
    unwritable: tuple[str, ...] = ()  # systems that accept no writes during the disturbance
    ticks: int = 8  # the disturbance's duration, in the unit of Cluster.wait_ticks
    prepare: Callable[[Cluster], None] = nothing
    # Selects, by their `timing` attribute, the workloads whose value is changed while the faults are active.
    changes: str = "during"
    machine_faults: bool = False  # whether it uses Cluster.faults
    applies_to: Callable[[Feature], bool] = lambda _: True


def agents_down(cluster: Cluster, stop_signal: int) -> Iterator[None]:
    for client in cluster.clients:
        client.stop(stop_signal)
    yield
    for client in cluster.clients:
        client.start()


def agent_killed(cluster: Cluster) -> Iterator[None]:
    return agents_down(cluster, signal.SIGKILL)


def agent_stopped(cluster: Cluster) -> Iterator[None]:
    return agents_down(cluster, signal.SIGTERM)


def agent_restarted(cluster: Cluster) -> Iterator[None]:
    for client in cluster.clients:
        client.kill9()
        client.launch()
    cluster.wait_ticks(2)
    yield


def plugins_killed(cluster: Cluster) -> Iterator[None]:
    for pid, in [client.wait_processes(rf"^\S*{name} ", 1) for client in cluster.clients for name in PLUGINS]:
        os.kill(pid, signal.SIGKILL)
    yield


def servers_down(cluster: Cluster) -> Iterator[None]:
    for server in cluster.servers:
        server.kill9()
    yield
    cluster.start_servers(cluster.servers)


def no_leader(cluster: Cluster) -> Iterator[None]:
    survivor, *others = cluster.servers
    for server in others:
        server.kill9()
    wait_for("no leader", lambda: not survivor.get("/v1/status/leader?stale"))
    yield
    cluster.start_servers(others)


def clocks_stepped(cluster: Cluster) -> Iterator[None]:
    """The correction at the end is a step in the other direction."""
    leader = cluster.leader()
    for agent, seconds in zip((leader, *cluster.clients), (7200, 7200, -1800)):
        cluster.faults[agent].set_clock(seconds)
    yield
    agree(list(cluster.servers), but=leader.rpc_address)
    for faults in cluster.faults.values():
        faults.set_clock(0)


def disks_full(cluster: Cluster, agents: list[MachineAgent]) -> Iterator[None]:
    for agent in agents:
        cluster.faults[agent].fill_disk()
    yield
    for agent in agents:
        cluster.faults[agent].free_disk()


def leader_disk_full(cluster: Cluster) -> Iterator[None]:
    cluster.api = cluster.followers()[0]
    return disks_full(cluster, [cluster.leader()])


def client_disks_full(cluster: Cluster) -> Iterator[None]:
    return disks_full(cluster, cluster.clients)


def needs_no_space(feature: Feature) -> bool:
    """Returns False if changing the feature starts a task, or if the test itself writes to the client's disk."""
    return feature.effect in (Effect.NONE, Effect.NOTIFY) and feature.change.apply is not put_file


def snapshot_restored(cluster: Cluster) -> Iterator[None]:
    """The snapshot is from before the restarts and replacements that are in progress, and lacks one job."""
    cluster.api.cli("operator", "snapshot", "save", "matrix.snap")
    cluster.api.run_job(job("after-the-snapshot", [task()], count=0))  # a directory would be kept
    yield
    cluster.api.cli("operator", "snapshot", "restore", "matrix.snap")
    wait_for("the later job is gone", lambda: cluster.api.status("GET", "/v1/job/after-the-snapshot") == 404)


def vault_down(cluster: Cluster) -> Iterator[None]:
    cluster.vault.stop()
    yield
    cluster.vault.start()


def vault_sealed(cluster: Cluster) -> Iterator[None]:
    cluster.vault.seal()
    yield
    cluster.vault.unseal()


def vault_rate_limiting(cluster: Cluster) -> Iterator[None]:
    def limited() -> bool:
        try:
            cluster.vault.get("/v1/secret/config")
        except ApiError as error:
            return bool(error.code == 429)
        return False
    quota = "sys/quotas/rate-limit/all"
    cluster.vault.put("/v1/sys/quotas/config", {"rate_limit_exempt_paths": [quota]})
    cluster.vault.put(f"/v1/{quota}", {"rate": 1, "interval": "1h"})
    wait_for("Vault responds with 429", limited)
    yield
    cluster.vault.request("DELETE", f"/v1/{quota}")


def consul_down(cluster: Cluster) -> Iterator[None]:
    for node in cluster.nodes:
        node.proxy.stop()
        node.consul.stop()
    yield
    # Start the proxy before Consul, so that the client receives the errors that Consul returns while starting.
    for node in cluster.nodes:
        node.proxy.start()
        node.consul.start()


def consul_rate_limiting(cluster: Cluster) -> Iterator[None]:
    for node in cluster.nodes:
        node.proxy.limiting = True
    yield
    for node in cluster.nodes:
        node.proxy.limiting = False


def wait_renewals_near(cluster: Cluster) -> None:
    """Waits until Vault tokens and leases are nearly due for renewal, so that they become due during the outage that
    follows."""
    def ttl(accessor: str) -> int:
        return int(cluster.vault_token(accessor)["ttl"])
    if accessors := cluster.vault.token_accessors():
        oldest = min(accessors, key=ttl)
        wait_for("a token is nearly due for renewal", lambda: ttl(oldest) <= VAULT_TTL / 2 + 6, every=0.5)


def vault_outage(fault: Callable[[Cluster], Iterator[None]]) -> Disturbance:
    return Disturbance(fault.__name__, (fault,), ("vault",), ticks=15, prepare=wait_renewals_near)


def with_agent_restart(outage: Disturbance) -> Disturbance:
    return replace(outage, name=f"{outage.name}_and_restart", faults=(*outage.faults, agent_restarted))


OUTAGES = [
    Disturbance("plugins_killed", (plugins_killed,), ticks=1),
    Disturbance("servers_down", (servers_down,), ("servers",)),
    Disturbance("no_leader", (no_leader,), ("servers",)),
    vault_outage(vault_down),
    vault_outage(vault_sealed),
    vault_outage(vault_rate_limiting),
    Disturbance("consul_down", (consul_down,), ("consul",)),
    Disturbance("consul_rate_limiting", (consul_rate_limiting,)),
    Disturbance("all_down", (vault_down, consul_down, servers_down), ("servers", "vault", "consul")),
    Disturbance("clocks_stepped", (clocks_stepped,), machine_faults=True),
    Disturbance("snapshot_restored", (snapshot_restored,), ("servers",)),  # the restore would undo writes
    Disturbance("second_update", ticks=1, changes="before"),
]
DISTURBANCES = [
    Disturbance("agent_killed", (agent_killed,), ticks=0),
    Disturbance("agent_stopped", (agent_stopped,), ticks=0),
    Disturbance("leader_disk_full", (leader_disk_full,), machine_faults=True),
    Disturbance("client_disks_full", (client_disks_full,), machine_faults=True, applies_to=needs_no_space),
    *OUTAGES,
    *map(with_agent_restart, OUTAGES),
]
