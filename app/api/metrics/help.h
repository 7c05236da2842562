// SPDX-License-Identifier: Apache-2.0
// The descriptions of metrics, for the HELP lines of Prometheus text.
#pragma once
#include <string_view>
#include <utility>

namespace drover::api {

// By name prefix. The first match applies.
inline constexpr std::pair<std::string_view, std::string_view> kMetricHelp[] = {
    {"agent.tls.ca.expiration", "Seconds until the CA expires."},
    {"agent.tls.cert.expiration", "Seconds until the agent's certificate expires."},
    {"agent.tls.", "Remaining seconds at which expiry warnings begin."},
    {"client.allocated.", "Capacity reserved by allocations, in MHz or MB."},
    {"client.allocations.blocked", "Allocations waiting for the allocations that they replace or preempt."},
    {"client.allocations.migrating", "Allocations that wait for a previous allocation's disk."},
    {"client.allocations.", "Allocations on the node with this status."},
    {"client.allocs.cpu.allocated", "CPU reserved for the task, in MHz."},
    {"client.allocs.cpu.throttled", "CPU throttling of the task's cgroup."},
    {"client.allocs.cpu.total_ticks", "CPU usage of the task, in MHz."},
    {"client.allocs.cpu.", "CPU usage of the task, in percent."},
    {"client.allocs.device.", "A statistic of one of the task's devices."},
    {"client.allocs.disk.", "Disk space of the allocation, in bytes."},
    {"client.allocs.logs.", "Output of the task that is not yet written to files."},
    {"client.allocs.memory.", "Memory of the task, in bytes."},
    {"client.allocs.", "Task events of this kind."},
    {"client.host.cpu.total_ticks", "Usage of a core, in MHz."},
    {"client.host.cpu.", "Usage of a core, in percent."},
    {"client.host.device.", "A statistic reported by a device plugin."},
    {"client.host.disk.", "Disk usage, in bytes or percent."},
    {"client.host.memory.", "Memory of the host, in bytes."},
    {"client.images.bytes", "Disk space of the oci driver's images, in bytes."},
    {"client.images.count", "Images that the oci driver stores."},
    {"client.images.pull_failures", "Image pulls that failed."},
    {"client.images.pulls", "Image pulls that succeeded."},
    {"client.logs.blocked_streams", "Task output streams blocked by a full disk."},
    {"client.logs.collector_up", "1 if the log collector responds."},
    {"client.logs.streams", "Open task output streams."},
    {"client.logs.waiting_bytes", "Task output that is not yet written to files."},
    {"client.plugin.restarts", "Relaunches of the plugin."},
    {"client.plugin.up", "1 if the plugin is running."},
    {"client.tasks.", "Tasks on the node in this state."},
    {"client.unallocated.", "Free capacity, in MHz or MB."},
    {"client.uptime", "Uptime of the host, in seconds."},
    {"nomad.agent.http.", "Activity of the HTTP server."},
    {"nomad.autopilot.failure_tolerance", "Servers that can fail without losing quorum."},
    {"nomad.autopilot.healthy", "1 if all servers are healthy."},
    {"nomad.backup.", "Age of the latest scheduled backup."},
    {"nomad.blocked_evals.", "Evaluations that wait for capacity."},
    {"nomad.broker.total_", "Evaluations in this state."},
    {"nomad.broker.", "Time that an evaluation spends in this stage, in milliseconds."},
    {"nomad.client.", "Time to handle this request from a client, in milliseconds."},
    {"nomad.heartbeat.", "Nodes whose heartbeats the leader tracks."},
    {"nomad.job.", "Time to handle this job request, in milliseconds."},
    {"nomad.problems", "Problems of this kind that `drover health` lists for the subject."},
    {"nomad.job_status.", "Jobs with this status."},
    {"nomad.job_summary.", "Allocations of a task group with this status."},
    {"nomad.memory.highest_percent",
     "Memory use of the server with the least room, in percent of its limit."},
    {"nomad.memory.", "Memory of this server."},
    {"nomad.nodes", "Nodes by status."},
    {"nomad.placement.", "Time from requesting an allocation until it is placed."},
    {"nomad.plan.node_rejected", "Times that the leader rejected a plan's placements on a node."},
    {"nomad.plan.queue_depth", "Plans that await validation."},
    {"nomad.plan.", "Time that a plan spends in this stage, in milliseconds."},
    {"nomad.rpc.accept_conn", "Connections to the RPC port."},
    {"nomad.rpc.query", "Read requests that this server served."},
    {"nomad.rpc.request_error", "RPC requests that failed."},
    {"nomad.rpc.request", "RPC requests that this server received."},
    {"nomad.start.", "Time from requesting an allocation until it runs."},
    {"nomad.traces.", "Traces with this outcome."},
    {"nomad.worker.", "Scheduler run time, in milliseconds."},
    {"raft.apply", "Committed writes."},
    {"raft.commitTime", "Time to commit a write, in milliseconds."},
    {"raft.fsm.apply", "Time to apply a batch of log entries, in milliseconds."},
    {"raft.fsm.restore", "Time to load a Raft snapshot, in milliseconds."},
    {"raft.leader.lastContact", "Time since the last contact with a follower, in milliseconds."},
    {"raft.leading", "1 if this server is the leader."},
    {"raft.peers", "Servers in the Raft configuration."},
    {"raft.snapshot.persist", "Time to write a Raft snapshot, in milliseconds."},
    {"raft.state.leader", "Times that this server became leader."},
    {"raft.term", "The current Raft term."},
    {"raft.", "An index in the replicated log."},
    {"state.snapshotIndex", "The log index of the latest snapshot."},
};

inline std::string_view metric_help(std::string_view name) {
    for (const auto& [prefix, help] : kMetricHelp)
        if (name.starts_with(prefix)) return help;
    return name;
}

}  // namespace drover::api
