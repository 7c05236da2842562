// SPDX-License-Identifier: Apache-2.0
// NodePort: what the HTTP API asks of the client agent in its own process: files and logs of allocations,
// statistics, lifecycle requests. Implemented by agent/node_service.cpp. Thread-safe; may block on the disk,
// so the API calls it from its blocking pool. Unknown allocations are NotFound "unknown allocation ID
// \"...\"".
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/result.h"
#include "ports/alloc_access.h"
#include "ports/exec_session.h"

namespace drover::cluster {
class MetricsResponse;
}
namespace drover::model {
class AllocChecks;
class AllocFileInfo;
class AllocResourceUsage;
class HostStats;
class Node;
class NodeMetaRequest;
class NodeMetaResponse;
class StreamFrame;
}  // namespace drover::model

namespace drover::ports {

struct LogRequest {
    std::string alloc_id;
    std::string task;
    std::string type = "stdout";  // or "stderr"
    bool follow = false;
    std::string origin = "start";  // or "end"
    int64_t offset = 0;            // bytes from the origin
};

// Of what the caller of /v1/metrics may see figures.
struct MetricsScope {
    bool node = false;
    bool all_jobs = false;
    std::set<std::string> namespaces;
    bool jobs_of(const std::string& name) const { return all_jobs || namespaces.contains(name); }
};

// A stream that may be followed; asked by one thread at a time. `next` does not wait: it answers the next
// frame (an empty one is a heartbeat, about each second); null when there is none now, and then `more` is
// called once, from any thread, when it is time to ask again; OutOfRange when the stream has ended. Who has
// enough destroys it.
class FrameStream {
 public:
    virtual ~FrameStream() = default;
    virtual Result<std::unique_ptr<model::StreamFrame>> next(std::function<void()> more) = 0;
};

class NodePort {
 public:
    virtual ~NodePort() = default;

    virtual std::string node_id() const = 0;
    // Both may wait for the servers.
    virtual Result<std::string> identity_claims_json() = 0;
    virtual Status renew_identity() = 0;

    virtual model::NodeMetaResponse metadata() const = 0;
    // Returns once the change is on disk. The servers learn of it asynchronously.
    virtual Status update_metadata(const model::NodeMetaRequest& request) = 0;

    // Waits for the device's plugin. The servers learn of the change with the next fingerprint.
    // Returns false if the device was missing, and is now forgotten.
    virtual Result<bool> clear_device_fault(const std::string& device_id) = 0;
    // Takes the GPUs out of service. Fails with Aborted until nothing uses them, and then stops their
    // plugins.
    // `resume` continues only a release that is still under way.
    virtual Status release_gpus(bool resume) = 0;
    virtual Status return_gpus() = 0;
    // Probes a host volume, and records its current file system as the right one.
    virtual Status accept_volume(const std::string& volume) = 0;

    virtual bool has_alloc(const std::string& alloc_id) const = 0;

    // Paths are inside the allocation directory; leaving it, also by a symlink, is PermissionDenied.
    virtual Result<std::vector<model::AllocFileInfo>> list_files(const std::string& alloc_id,
                                                                 const std::string& path) = 0;
    virtual Result<model::AllocFileInfo> stat_file(const std::string& alloc_id, const std::string& path) = 0;
    virtual Result<UniqueFd> open_file(const std::string& alloc_id, const std::string& path) = 0;
    virtual Result<std::unique_ptr<FrameStream>> stream_file(const std::string& alloc_id,
                                                             const std::string& path,
                                                             const std::string& origin, int64_t offset,
                                                             bool follow) = 0;
    virtual Result<std::unique_ptr<FrameStream>> stream_logs(const LogRequest& request) = 0;
    // What an allocation hands to its successor on another node, as a tar archive: each call gives more, and
    // nothing at the end. PermissionDenied for a wrong token, Unavailable while its tasks run.
    // `hard_links`: the receiver understands hard link entries; otherwise each link is sent as a copy.
    using Pieces = std::function<Result<std::string>()>;
    virtual Result<Pieces> pack_disk(const std::string& alloc_id, const std::string& token,
                                     bool hard_links) = 0;

    virtual Result<model::AllocResourceUsage> alloc_stats(const std::string& alloc_id,
                                                          const std::string& task) = 0;
    // What the checks of its services said last; none while nothing of it runs.
    virtual Result<model::AllocChecks> alloc_checks(const std::string& alloc_id) = 0;
    virtual Result<model::HostStats> host_stats() = 0;
    virtual void add_metrics(const MetricsScope& /*sight*/, cluster::MetricsResponse& /*out*/) {}

    // An empty task means all tasks of the allocation.
    // The tasks' events name the `requester`, such as "User".
    virtual Status restart_alloc(const std::string& alloc_id, const std::string& task, bool all_tasks,
                                 const std::string& requester) = 0;
    virtual Status signal_alloc(const std::string& alloc_id, const std::string& task,
                                const std::string& signal, const std::string& requester) = 0;
    // Overrules the task's schedule, if it has one; without `paused` that decides again.
    virtual Status pause_task(const std::string& alloc_id, const std::string& task,
                              std::optional<bool> paused) = 0;
    virtual Result<std::string> pause_state(const std::string& alloc_id, const std::string& task) = 0;
    // InvalidArgument for an unknown task, FailedPrecondition for one that does not run. What the driver refuses
    // later (a missing program) ends the session.
    virtual Result<std::unique_ptr<ExecSession>> exec(const ExecRequest& request) = 0;
    // Refused where exec is, and for an allocation that has ended (agent/reach).
    virtual Result<std::unique_ptr<ExecSession>> forward_port(const PortRequest& request) = 0;
    virtual Result<std::unique_ptr<ExecSession>> upload(const UploadRequest& request) = 0;
    virtual Status collect_alloc(const std::string& alloc_id) = 0;  // garbage-collects a terminal allocation
    virtual Status collect_all() = 0;

    // These run a command from base/image_commands.h. FailedPrecondition if the node has no oci driver.
    virtual Result<std::string> image_command(std::vector<std::string> command) = 0;
    virtual Result<std::unique_ptr<ExecSession>> image_session(std::vector<std::string> command) = 0;

    // For `agent-info`: section -> key -> value.
    virtual std::map<std::string, std::map<std::string, std::string>> stats() const = 0;
    // State of every plugin instance, as JSON text for /v1/plugins and `drover plugin status`.
    virtual std::string plugin_status_json() const = 0;
    // Replaces a plugin's process by a new one of the file as it is now; its tasks go on. Answers when that
    // one is up, or with why it is not; NotFound when there is no such plugin.
    virtual Status restart_plugin(const std::string& name) = 0;
};

}  // namespace drover::ports
