// SPDX-License-Identifier: Apache-2.0
// Fetches Vault secrets for one task's templates and secret blocks, using the task's token. Dynamic
// credentials are reused while their lease is renewable, even across agent restarts. Runs on the task's
// strand.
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
        int64_t poll_interval_ns = 0;  // for secrets without a lease
        // True for `secret` blocks, which are read once per task start and not watched. A stored secret is
        // then reused only if it has a lease, and the LeaseRenewer renews that lease.
        bool read_once = false;
    };
    static std::shared_ptr<VaultSource> create(const Strand& strand, Task task);

    // fetch() reads a secret and calls `done` once, asynchronously, on the strand, unless forget() cancels
    // it. If `index` is that of the previous result, fetch() first waits until the secret may have changed.
    using Done = std::function<void(uint64_t index, Result<templates::DependencyData>)>;
    void fetch(const templates::Dependency& question, uint64_t index, Done done);
    void forget(const templates::Dependency& question) { entries_.erase(question); }

 private:
    struct Mount {
        std::string path;  // the mount's path, such as "secret/"
        bool kv_v2;        // secrets are under data/ and listed under metadata/
        bool key_value = false;
    };
    struct Entry {
        explicit Entry(const Strand& strand) : timer(strand) {}
        boost::asio::steady_timer timer;
        Done done;  // null if no caller is waiting
        uint64_t serial = 0;
        uint64_t index = 0;
        int64_t due_at = 0;  // unix ns
        std::optional<Mount> mount;
        client::HeldAnswer held;
        RetryBackoff backoff;
    };
    VaultSource(const Strand& strand, Task task) : strand_(strand), task_(std::move(task)) {}

    // Wraps `then` in a callback that does nothing after forget() or a newer request for the dependency.
    template <class T>
    std::function<void(Result<T>)> guarded(const templates::Dependency& question,
                                           void (VaultSource::*then)(const templates::Dependency&, Entry&,
                                                                     const Result<T>&));
    using Then = void (VaultSource::*)(const templates::Dependency&, Entry&, const Result<http::Response>&);
    void call(const templates::Dependency& question, IntegrationClient::Request request, Then then);
    void wait(const templates::Dependency& question);
    void refresh(const templates::Dependency& question, Entry& entry);
    void read(const templates::Dependency& question, Entry& entry);
    void found_mount(const templates::Dependency&, Entry&, const Result<http::Response>&);
    void found(const templates::Dependency&, Entry&, const Result<http::Response>&);
    void renewed(const templates::Dependency&, Entry&, const Result<client::Lease>&);
    void read_failed(const templates::Dependency& question, Entry& entry, const Error& why);
    void retry(const templates::Dependency& question, Entry& entry);
    void hold(const templates::Dependency& question, Entry& entry);
    void end(Entry& entry, Result<templates::DependencyData> answer);

    const Strand strand_;
    const Task task_;
    std::map<templates::Dependency, Entry> entries_;
    uint64_t serials_ = 0;  // the last serial number given to a request; numbers are never reused
};

// Hands the stored Vault secrets for `questions` to the LeaseRenewer, so that they are still renewed after
// their template stops watching them. Thread-safe.
void renew_unwatched(const TaskStore& store, const std::set<templates::Dependency>& questions);

// Builds the request for a dependency on the secrets engine at `mount`.
IntegrationClient::Request vault_request(const templates::Dependency& question, const std::string& mount,
                                         bool kv_v2);

}  // namespace drover::agent
