// SPDX-License-Identifier: Apache-2.0
// VaultSource: what the templates and secret blocks of one task ask of Vault, in the task's name. Credentials
// that Vault makes for whoever asks are the same ones as long as their lease can be renewed, also for the
// next agent. Lives on the task's strand.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include <boost/asio/steady_timer.hpp>

#include "agent/common/strand.h"
#include "agent/integrations/common/task_store.h"
#include "agent/integrations/common/tokens.h"
#include "agent/integrations/vault/client.h"
#include "template/sources.h"

namespace drover::agent {

class VaultSource : public std::enable_shared_from_this<VaultSource> {
 public:
    struct Task {
        std::shared_ptr<const VaultClient> vault;
        std::shared_ptr<Tokens> tokens;
        Tokens::Owner owner;
        int64_t poll_interval_ns = 0;  // at what has no lease and may change all the same
        bool read_once = false;  // for secret blocks: no polled response is reused, and LeaseRenewer renews
    };
    static std::shared_ptr<VaultSource> create(const Strand& strand, Task task);

    // `done` is called on the strand, once, never inside this call, unless the question is forgotten before;
    // `index` is for the next question. With the index of an answer it waits until there may be another one.
    using Done = std::function<void(uint64_t index, Result<templates::DependencyData>)>;
    void ask(const templates::Dependency& question, uint64_t index, Done done);
    void forget(const templates::Dependency& question) { asked_.erase(question); }

 private:
    struct Mount {
        std::string path;  // "secret/"
        bool divided;      // KV version 2: secrets are below data/, their names below metadata/
        bool key_value = false;
    };
    struct Asked {
        explicit Asked(const Strand& strand) : timer(strand) {}
        boost::asio::steady_timer timer;
        Done done;  // null: nobody waits for it
        uint64_t serial = 0;
        uint64_t index = 0;
        int64_t look_at = 0;  // unix ns
        std::optional<Mount> mount;
        client::HeldAnswer held;
        RetryBackoff backoff;
    };
    VaultSource(const Strand& strand, Task task) : strand_(strand), task_(std::move(task)) {}

    // Wraps `then` in a callback that does nothing once the question is forgotten or has a newer request.
    template <class T>
    std::function<void(Result<T>)> guarded(const templates::Dependency& question,
                                           void (VaultSource::*then)(const templates::Dependency&, Asked&,
                                                                     const Result<T>&));
    using Then = void (VaultSource::*)(const templates::Dependency&, Asked&, const Result<http::Response>&);
    void call(const templates::Dependency& question, IntegrationClient::Request request, Then then);
    void wait(const templates::Dependency& question);
    void look(const templates::Dependency& question, Asked& asked);
    void read(const templates::Dependency& question, Asked& asked);
    void found_mount(const templates::Dependency&, Asked&, const Result<http::Response>&);
    void found(const templates::Dependency&, Asked&, const Result<http::Response>&);
    void renewed(const templates::Dependency&, Asked&, const Result<client::Lease>&);
    void read_failed(const templates::Dependency& question, Asked& asked, const Error& why);
    void retry(const templates::Dependency& question, Asked& asked);
    void hold(const templates::Dependency& question, Asked& asked);
    void end(Asked& asked, Result<templates::DependencyData> answer);

    const Strand strand_;
    const Task task_;
    std::map<templates::Dependency, Asked> asked_;
    uint64_t serials_ = 0;  // unique also when a question is forgotten and asked again
};

// Hands the stored Vault responses to `questions` over to the LeaseRenewer. Any thread.
void renew_unwatched(const TaskStore& store, const std::set<templates::Dependency>& questions);

// The call that asks it, where the secrets engine at `mount` has its parts divided or not. Pure.
IntegrationClient::Request vault_request(const templates::Dependency& question, const std::string& mount,
                                         bool divided);

}  // namespace drover::agent
