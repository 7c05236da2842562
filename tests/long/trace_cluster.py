# SPDX-License-Identifier: Apache-2.0
"""Submits a trace's nodes and tasks to a real server. No client stands behind a node, so allocations stay pending.

Unlike `drover sim`, this goes through the API and exposes each allocation.
"""
import struct
import subprocess
import uuid
from typing import Any

import drover
from openb import WHOLE_GPU, Node, Task
from steps import SOURCE

# The simulated nodes send no heartbeats. Without reservations, a job is blocked only if it fits nowhere.
SERVER_CONFIG = """server {
  heartbeat_grace = "24h"
  default_scheduler_config {
    batch_queue_order = "fifo"
  }
}"""
MIB_PER_GPU_MILLI = 16  # drover shares GPUs by memory, so each thousandth of a GPU is modelled as this many MiB


def register_node(server: Any, node: Node) -> str:
    """Registers a simulated node and returns its ID. Nodes can register only over gRPC, which this calls with protoc
    and curl to avoid depending on a Python gRPC package."""
    node_id = str(uuid.uuid4())
    instances = " ".join(f'instances {{ id: "{index}" healthy: true }}' for index in range(node.gpus))
    text = f"""node {{
      id: "{node_id}" name: "{node_id}" secret_id: "{uuid.uuid4()}"
      datacenter: "dc1" node_pool: "default" status: "ready" scheduling_eligibility: "eligible"
      drivers {{ key: "raw_exec" value {{ detected: true healthy: true }} }}
      node_resources {{
        cpu {{ cpu_shares: {node.cpu_milli} }} memory {{ memory_mb: {node.memory_mib} }} disk {{ disk_mb: {1 << 30} }}
        devices {{
          vendor: "nvidia" type: "gpu" name: "{node.model}" {instances}
          sharing {{ memory_mb: {WHOLE_GPU * MIB_PER_GPU_MILLI} }}
        }}
      }}
    }}"""
    request = subprocess.check_output(
        ["protoc", "--encode=drover.cluster.NodeRegisterRequest", "proto/cluster/cluster.proto"],
        input=text.encode(), cwd=SOURCE)
    headers = subprocess.check_output(
        ["curl", "--silent", "--show-error", "--noproxy", "*", "--http2-prior-knowledge", "--data-binary", "@-",
         "--header", "content-type: application/grpc", "--header", "te: trailers", "--dump-header", "-",
         "--output", "/dev/null", f"http://{server.ip}:{server.rpc}/drover.cluster.Node/Register"],
        input=struct.pack(">BI", 0, len(request)) + request).decode()
    if "grpc-status: 0" not in headers:
        raise drover.Failure(f"registering {node} failed:\n{headers}")
    return node_id


def schedule(server: Any, job_id: str, task: Task) -> None:
    """Submits the task as a batch job, and waits for the scheduler's decision."""
    device: dict[str, Any] = {"Name": "nvidia/gpu", "Count": task.gpus}
    if task.gpu_milli < WHOLE_GPU:
        device["Memory"] = f"{task.gpu_milli * MIB_PER_GPU_MILLI} MiB"
    if task.models:
        device["Constraints"] = [
            {"LTarget": "${device.model}", "Operand": "set_contains_any", "RTarget": ",".join(task.models)}]
    resources = {"CPU": task.cpu_milli, "MemoryMB": task.memory_mib, "Devices": [device] if task.gpus else []}
    evaluation = server.run_job(drover.job(job_id, [drover.task(Resources=resources)], kind="batch"))
    drover.wait_for(f"the evaluation of {job_id}, {task}",
                    lambda: server.get(f"/v1/evaluation/{evaluation}")["Status"] == "complete", every=0.005)


def assigned_gpus(alloc: dict[str, Any]) -> list[int]:
    """Returns the indexes of an allocation's GPUs on its node."""
    return [int(gpu) for task in alloc["AllocatedResources"]["Tasks"].values()
            for device in task.get("Devices") or [] for gpu in device["DeviceIDs"]]
