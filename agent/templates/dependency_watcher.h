// SPDX-License-Identifier: Apache-2.0
// Follower: the data that templates ask for, and each change of it. The cluster is asked by calls that wait
// for a newer answer; files are looked at. Where there is no Consul, the cluster's own services are its
// catalogue.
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
namespace drover::ports {
class CancelToken;
class ClusterPort;
}  // namespace drover::ports

namespace drover::agent {

class ConsulClient;
class VaultSource;

// For whom the cluster is asked.
struct TaskIdentity {
    std::string node_id;
    std::string node_secret;
    std::string alloc_id;
    std::string task;
    std::string job_namespace;
    std::vector<std::string> own_variables;  // the only paths that servers of feature level 1 return
};

class DependencyWatcher : public std::enable_shared_from_this<DependencyWatcher> {
 public:
    using OnResult = std::function<void(const templates::Dependency&, Result<templates::DependencyData>)>;
    // What changes when the file does; on the pool.
    using FileVersion = std::function<std::string(const std::string& name)>;

    // Lives on the strand; `told` is called there, never inside of a call. After an error the question is no
    // longer followed. A variable that the task may not read stays followed: its answer is Unknown, with
    // the reason as its text.
    struct Sources {  // each may be null
        ports::ClusterPort* cluster;
        std::shared_ptr<const ConsulClient> consul;
        std::function<std::string()> consul_token;  // the task's; empty: it has none, the agent's is used
        std::shared_ptr<VaultSource> vault;
        int64_t consul_max_stale_ns = 0;
    };
    DependencyWatcher(Strand strand, boost::asio::thread_pool& pool, Sources sources, TaskIdentity task,
                      FileVersion file_version, OnResult told);
    ~DependencyWatcher();

    void follow(const templates::Dependency& question);
    void forget(const templates::Dependency& question);

 private:
    struct Followed {
        std::shared_ptr<ports::CancelToken> cancel;
        uint64_t serial = 0;              // an answer to an earlier call is dropped
        std::optional<std::string> last;  // what was told; of files their version
    };

    void ask(const templates::Dependency& question, uint64_t index);
    void refuse(const templates::Dependency& question, Error why);
    void ask_vault(const templates::Dependency& question, uint64_t index);
    void ask_for_variables(const templates::Dependency& question, uint64_t index);
    void answered(const templates::Dependency& question, uint64_t serial, uint64_t index,
                  Result<templates::DependencyData> answer);
    template <class Response, class Request, class Convert>
    void call(const templates::Dependency& question, const char* method, Request request, uint64_t index,
              Convert convert);
    void look_at_files();
    void looked(const std::map<templates::Dependency, std::string>& versions);

    const Strand strand_;
    const std::shared_ptr<WayBack> way_back_;
    boost::asio::thread_pool& pool_;
    const Sources sources_;
    const TaskIdentity task_;
    const FileVersion file_version_;
    const OnResult told_;
    std::map<templates::Dependency, Followed> followed_;
    uint64_t serials_ = 0;
    boost::asio::steady_timer timer_;  // for files
    bool looking_ = false;
};

}  // namespace drover::agent
