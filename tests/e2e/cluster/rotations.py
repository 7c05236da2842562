# SPDX-License-Identifier: Apache-2.0
"""Rotates the recommended cluster's CA and gossip key, and waits until the old ones no longer work."""
import ssl
import time

from drover import wait_for
from enrollment import openssl
from machine_agent import MachineAgent
from machines import Machine
from recommended_cluster import RecommendedCluster

SHORT_LIFETIME = "-cert-ttl 15s"


def retire_ca(cluster: RecommendedCluster, rotations: int = 1) -> None:
    """Needs a cluster that was created with SHORT_LIFETIME."""
    for _ in range(rotations):
        cluster.leader().put("/v1/cluster/ca/rotate")
    active = cluster.leader().get("/v1/cluster/ca")["Authorities"][0]["Certificate"]
    wait_for("the old CA is retired",
             lambda: all(agent.trust_bundle() == active for agent in cluster.agents if agent.is_running()))


def rotate_gossip_key(server: MachineAgent) -> str:
    # The request fails until gossip has noticed the servers that are down.
    old, = wait_for("the gossip keys", lambda: server.get("/v1/agent/keyring/list")["Keys"], every=0.5)
    new = str(server.cli("operator", "gossip", "keyring", "generate").stdout.strip())
    for action, key in (("install", new), ("use", new), ("remove", old)):
        server.cli("operator", "gossip", "keyring", action, key)
    return new


def wait_until_expired(machine: Machine) -> None:
    end = openssl("x509", "-noout", "-enddate", "-in", f"{machine.data}/tls/agent.pem")
    expiry = ssl.cert_time_to_seconds(end.strip().removeprefix("notAfter="))
    wait_for(f"the stored certificate of {machine.name} expires", lambda: time.time() > expiry + 1)
