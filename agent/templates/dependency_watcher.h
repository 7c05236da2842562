// SPDX-License-Identifier: Apache-2.0
// Fetches the data that templates depend on and reports each change, using blocking queries or polling. If no
// Consul is configured, the template functions for Consul services read the built-in catalog instead.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "base/result.h"
#include "template/sources.h"

namespace boost::asio {
class thread_pool;
}
namespace drover::cluster {
class ServiceInstancesResponse;
class ServiceListResponse;
}  // namespace drover::cluster
namespace drover::ports {
class CancelToken;
class ClusterPort;
}  // namespace drover::ports

namespace drover::agent {

class ConsulClient;
class VaultSource;

// The task on whose behalf the servers are queried.
struct TaskIdentity {
    std::string node_id;
    std::string node_secret;
    std::string alloc_id;
    std::string task;
    std::string job_namespace;
    // Paths of the task's own variables, the only ones that older servers (feature level 1) return.
    std::vector<std::string> own_variables;
};

class DependencyWatcher : public std::enable_shared_from_this<DependencyWatcher> {
 public:
    using OnResult = std::function<void(const templates::Dependency&, Result<templates::DependencyData>)>;
    // Returns a string that changes whenever the file does. Runs on the pool.
    using FileVersion = std::function<std::string(const std::string& name)>;

    // DependencyWatcher runs on the strand and calls `on_result` there, asynchronously. After reporting an
    // error for a dependency, it stops watching that dependency. Denied access to a variable is not such an
    // error: the watch continues, and the result has the state `Unknown` with the reason as its text.
    struct Sources {  // a source that is not available is null
        ports::ClusterPort* cluster;
        std::shared_ptr<const ConsulClient> consul;
        std::function<std::string()> consul_token;  // the task's token, or empty to use the agent's
        std::shared_ptr<VaultSource> vault;
        int64_t consul_max_stale_ns = 0;
        int64_t consul_wait_ns = 0;
        bool use_agent_consul_token = true;
    };
    DependencyWatcher(Strand strand, boost::asio::thread_pool& pool, Sources sources, TaskIdentity task,
                      FileVersion file_version, OnResult on_result);
    ~DependencyWatcher();

    void follow(const templates::Dependency& question);
    void forget(const templates::Dependency& question);

 private:
    struct Watch {
        std::shared_ptr<ports::CancelToken> cancel;
        // Identifies this watch, so that responses to an earlier one are dropped.
        uint64_t serial = 0;
        std::optional<std::string> last;  // the last reported result, or a file's version
    };

    void fetch(const templates::Dependency& question, uint64_t index);
    void refuse(const templates::Dependency& question, Error why);
    void fetch_from_vault(const templates::Dependency& question, uint64_t index);
    void fetch_instances(const templates::Dependency& question, uint64_t index);
    void fetch_service_names(const templates::Dependency& question, uint64_t index);
    void fetch_variables(const templates::Dependency& question, uint64_t index);
    bool is_current(const templates::Dependency& question, uint64_t serial) const;
    void on_response(const templates::Dependency& question, uint64_t serial, uint64_t index,
                     Result<templates::DependencyData> answer);
    template <class Response, class Request, class Convert>
    void call(const templates::Dependency& question, const char* method, Request request, uint64_t index,
              Convert convert);
    void poll_files();
    void files_polled(const std::map<templates::Dependency, std::string>& versions);

    const Strand strand_;
    const std::shared_ptr<WayBack> way_back_;
    boost::asio::thread_pool& pool_;
    const Sources sources_;
    const TaskIdentity task_;
    const FileVersion file_version_;
    const OnResult on_result_;
    std::map<templates::Dependency, Watch> watches_;
    // The last responses to service lookups. Unlike a watch, they outlast errors (model/service_lookup.h).
    std::map<templates::Dependency, std::shared_ptr<const cluster::ServiceInstancesResponse>> instances_;
    std::map<templates::Dependency, std::shared_ptr<const cluster::ServiceListResponse>> service_names_;
    uint64_t serials_ = 0;
    boost::asio::steady_timer timer_;  // polls files
    bool polling_ = false;
};

}  // namespace drover::agent
