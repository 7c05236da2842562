// SPDX-License-Identifier: Apache-2.0
// Engine: the Docker Engine API as this driver needs it, over the daemon's unix socket, in the newest version
// that both sides speak. Errors carry the daemon's own words; Unavailable (Retry::Yes): no daemon.
// Thread-safe, no threads.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "base/disk_usage.h"
#include "base/result.h"
#include "http/client.h"

namespace drover::drivers {

using StringMap = std::map<std::string, std::string>;

struct DaemonInfo {
    std::string version;
    std::string os_type;
    std::string bridge_ip;
    std::string default_runtime;
    std::string runc_version;  // or a commit ID
    std::vector<std::string> runtimes;
    int64_t cpus = 0;
    bool maps_users = false;  // userns-remap, or rootless
    bool supports_cdi = false;
};

struct ContainerInfo {
    std::string id;
    std::string name;  // without the slash
    std::string image_id;
    std::string status;  // created, running, paused, restarting, removing, exited, dead
    std::string error;   // why it could not be started
    std::string stop_signal;
    std::string user;
    std::string network;  // the first one with an address
    std::string ip;
    std::string ipv6;
    std::string sandbox_key;  // path of its network namespace
    std::string cpus;         // the cpuset that it was made with
    StringMap labels;
    std::vector<std::string> volumes;  // their names
    int64_t pid = 0;
    int64_t started_ns = 0;   // unix; 0: never
    int64_t finished_ns = 0;  // unix; 0: not yet
    int32_t exit_code = 0;
    bool running = false;
    bool oom_killed = false;
    bool tty = false;
};

struct ContainerSummary {
    std::string id;
    std::string image_id;
    std::string state;
    int64_t created_unix_s = 0;
    StringMap labels;
    std::vector<std::string> volumes;
};

struct ExecInfo {
    bool ended = false;  // else it runs, or is about to
    int32_t exit_code = 0;
    int64_t pid = 0;  // 0: not known yet, although its output may be here already
};

// One message of a pull's or a load's progress.
struct Progress {
    std::string id;  // the layer
    std::string status;
    int64_t current = 0;
    int64_t total = 0;
};

// The version of the API to speak with a daemon that knows these; FailedPrecondition when there is none in common.
Result<std::string> choose_api(const std::string& oldest, const std::string& newest);
// What is to be created, as that version of the API has it. `body` is in the newest that this client knows.
nlohmann::json body_for_api(nlohmann::json body, const std::string& version);

class Engine {
 public:
    explicit Engine(std::string socket_path) : client_({.unix_socket = std::move(socket_path)}) {}

    Result<DaemonInfo> info();  // costs the daemon some work: it starts programs to find out
    Status ping();
    // Of the process that listens on the socket; 0: it is none that is seen from here.
    int64_t daemon_pid() const;

    // --- images: `reference` as docker takes it, or "sha256:..."
    Result<std::string> image_id(const std::string& reference);
    Result<bool> has_tag(const std::string& image_id);
    // `auth_header`: what X-Registry-Auth carries, may be empty. DeadlineExceeded: no end by `deadline`, or
    // no progress for `activity_ns`. Once cancelled, the daemon gives the pull up as well.
    Status pull(const std::string& repository, const std::string& tag_or_digest,
                const std::string& auth_header, int64_t deadline, int64_t activity_ns,
                const std::function<void(const Progress&)>& progress, http::Canceller* canceller = nullptr);
    Status load(const std::string& archive_path, int64_t deadline);
    Status import(const std::string& tar, const std::string& repository, const std::string& tag,
                  const std::vector<std::string>& changes);
    Status remove_image(const std::string& reference);

    // --- containers
    // AlreadyExists when the name is taken.
    Result<std::string> create(const std::string& name, const nlohmann::json& body);
    Status start(const std::string& id);
    // Read and write a container's files as tar archives.
    Result<std::string> get_archive(const std::string& id, const std::string& path);
    Status put_archive(const std::string& id, const std::string& dir, const std::string& tar);
    Result<ContainerInfo> inspect(const std::string& id_or_name);
    // Measures the writable layer, the anonymous volumes and the log. The daemon must be on this machine.
    Result<FileUsage> disk_usage(const std::string& id);
    Status kill(const std::string& id, const std::string& signal);  // FailedPrecondition when it does not run
    // For a container that ended by SIGKILL. If the daemon has reported neither an OOM kill nor a request for
    // that signal, waits for a report until `until_ns`.
    Result<bool> was_oom_killed(const std::string& id, int64_t until_ns);
    Status remove(const std::string& id);  // with force and its anonymous volumes; gone is Ok
    // Those that have all the labels: "key" or "key=value".
    Result<std::vector<ContainerSummary>> list(const std::vector<std::string>& labels);

    // --- volumes
    Result<bool> has_volume(const std::string& name);
    Status remove_volume(const std::string& name);  // gone is Ok; AlreadyExists: a container uses it

    // --- exec
    Result<std::string> create_exec(const std::string& id, const std::vector<std::string>& command, bool tty,
                                    bool input);
    // Its input and output. The canceller ends it, as it does with the others below, and outlives them.
    Result<std::unique_ptr<http::Exchange>> start_exec(const std::string& exec_id, bool tty,
                                                       http::Canceller* canceller = nullptr);
    Status resize_exec(const std::string& exec_id, int rows, int columns);
    Result<ExecInfo> inspect_exec(const std::string& exec_id);

    // --- streams that stay open
    // Container events of containers with this label, from `since` (unix seconds) on.
    Result<std::unique_ptr<http::Exchange>> events(const std::string& label, int64_t since,
                                                   http::Canceller* canceller);
    // stdout and stderr with timestamps, followed; from `since_ns` on, inclusive (0: all).
    Result<std::unique_ptr<http::Exchange>> logs(const std::string& id, int64_t since_ns,
                                                 http::Canceller* canceller = nullptr);

 private:
    Result<std::string> api_version();
    // The request's address is a path of the API, without its version.
    Result<std::unique_ptr<http::Exchange>> begin(http::Request request, int64_t deadline);
    Result<std::string> call(http::Request request, int64_t timeout_ns);
    Status read_progress(http::Exchange& exchange, int64_t deadline, int64_t activity_ns,
                         const std::function<void(const Progress&)>& progress);

    const http::Client client_;
    std::mutex mutex_;
    std::string api_version_;  // empty: not asked yet
};

}  // namespace drover::drivers
