// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/artifacts.h"

#include <algorithm>
#include <thread>

#include <boost/asio/thread_pool.hpp>

#include "agent/artifacts/task_fetch.h"
#include "agent/common/strand.h"
#include "base/directory.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

// Download threads for the whole node. Waiting for a shared download takes no thread.
constexpr size_t kThreads = 16;

// Returns PATH, the proxy variables and those listed in set_environment_variables.
std::map<std::string, std::string> environment_of(const agentconfig::Client& client) {
    std::vector<std::string> names{"http_proxy", "https_proxy", "no_proxy",
                                   "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"};
    for (const std::string& name : split(client.artifact().set_environment_variables(), ','))
        names.emplace_back(trim(name));
    std::map<std::string, std::string> out{{"PATH", "/usr/local/bin:/usr/bin:/bin"}, {"LC_ALL", "C.UTF-8"}};
    for (const std::string& name : names)
        if (const char* value = name.empty() ? nullptr : ::getenv(name.c_str())) out[name] = value;
    return out;
}

std::unique_ptr<BucketAuth> make_bucket_auth(const agentconfig::Artifact& config,
                                             const cloud::Environment& shared) {
    const auto& namespaces = config.node_credentials_namespaces();
    return std::make_unique<BucketAuth>(cloud::Environment::of_process(),
                                        std::vector<std::string>(namespaces.begin(), namespaces.end()),
                                        cloud::aws_environment_credentials(shared));
}

}  // namespace

Artifacts::Artifacts(const agentconfig::Client& client, UserPool& users, std::string program,
                     const std::string& boot_id)
    : client_(client),
      users_(users),
      program_(std::move(program)),
      staging_root_(client.alloc_dir() + "/.artifacts"),
      environment_(environment_of(client)),
      buckets_(make_bucket_auth(client.artifact(), {environment_})),
      pool_(std::make_unique<boost::asio::thread_pool>(kThreads)),
      unpacking_(
          std::make_unique<boost::asio::thread_pool>(std::max(2u, std::thread::hardware_concurrency()))),
      downloads_(std::make_unique<Downloads>(client.state_dir() + "/artifacts", boot_id, *pool_,
                                             client.bridge_network_name())) {
    // Remove staging directories left by a crash.
    auto opened = Directory::open(staging_root_);
    if (!opened) return;
    const auto root = std::make_shared<Directory>(std::move(*opened));
    for (const auto& name : root->list().value_or(std::vector<std::string>()))
        run_on(*pool_, [root, name] {
            if (auto removed = root->remove_all(name); !removed)
                log::warn("client.artifacts", removed.error().message());
        });
}

Artifacts::~Artifacts() {
    for (const auto& weak : active_)
        if (const auto fetch = weak.lock()) fetch->discard();
    downloads_->stop();
    pool_->join();
    unpacking_->join();
}

std::shared_ptr<ArtifactFetch> Artifacts::fetch(TaskArtifacts wanted, std::function<void(Status)> done,
                                                const ArtifactFetch* previous) {
    auto fetch = std::make_shared<TaskFetch>(*this, std::move(wanted), std::move(done),
                                             dynamic_cast<const TaskFetch*>(previous));
    {
        std::lock_guard lock(mutex_);
        std::erase_if(active_, [](const auto& weak) { return weak.expired(); });
        active_.push_back(fetch);
    }
    run_on(*pool_, [fetch] { fetch->start_next(); });
    return fetch;
}

}  // namespace drover::agent
