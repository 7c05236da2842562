// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/key_exchange.h"

#include "base/log.h"
#include "base/strings.h"
#include "proto/cluster/operator.pb.h"
#include "proto/cluster/root_keys.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/replica/replica.h"
#include "server-lite/runtime/shutdown_error.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/removals.h"

namespace drover::server {
namespace {

constexpr int64_t kKeyRpcTimeoutNs = 5 * kSecond;

}  // namespace

Status check_no_server_stopped(const State& current, const std::vector<raft::Peer>& running) {
    std::vector<std::string> stopped;
    for (const auto& known : state::known_servers(current))
        if (std::ranges::find(running, known.id(), &raft::Peer::id) == running.end() &&
            !is_removed_server(current, known.id()))
            stopped.push_back(
                fmt::format("{} (ID {})", known.name().empty() ? known.address() : known.name(), known.id()));
    if (stopped.empty()) return {};
    return make_error(
        Code::FailedPrecondition,
        "a new root key must reach every server, and these are stopped: {}. Start them, or run "
        "`drover {}` for those that are gone",
        join(stopped, ", "),
        current.cluster_ca.empty() ? "operator raft remove-peer -peer-id ID" : "cluster machine remove");
}

// Tracks the distribution of one key to the peers.
struct KeyExchange::Push {
    ~Push() { crypto::wipe(*key.mutable_key()); }

    cluster::RootKeyBytes key;
    Quorum quorum = Quorum::Majority;
    int64_t deadline = 0;  // deadline for retries
    std::mutex mutex;      // guards the members below
    // `servers` counts the voters, `have` the voters that have the key, and `open` the pending RPCs.
    size_t servers = 0, have = 0, open = 0;
    std::vector<std::string> errors;
    std::function<void(Status)> done;  // null once called

    // Returns the completion callback once the distribution has succeeded or failed, and null before that.
    // The caller must hold `mutex`.
    std::function<void()> outcome() {
        const size_t needed = quorum == Quorum::All ? servers : servers / 2 + 1;
        const bool enough = have >= needed;
        if (!done || (!enough && open > 0)) return {};
        Status status;
        if (!enough)
            status = make_error(Code::Unavailable, "a root key reached {} of {} servers, and needs {}: {}",
                                have, servers, needed, join(errors, "; "));
        return [done = std::exchange(done, nullptr), status] { done(status); };
    }
};

void KeyExchange::distribute(const std::string& key_id, Quorum quorum, std::function<void(Status)> done) {
    auto peers = replica_.log().peers();
    // A removed server is registered in etcd until it has stopped.
    std::erase_if(peers,
                  [&](const auto& peer) { return is_removed_server(*replica_.store.snapshot(), peer.id); });
    if (quorum == Quorum::All)
        if (auto all = check_no_server_stopped(*replica_.store.snapshot(), peers); !all)
            return done(std::move(all));
    auto push = std::make_shared<Push>();
    if (auto key = keyring_.export_key(key_id, push->key); !key) return done(std::move(key).error());
    push->deadline = replica_.runtime.mono_now() + kKeyRpcTimeoutNs;
    push->quorum = quorum;
    push->done = std::move(done);
    const auto own = replica_.log().standing().id;
    for (const auto& peer : peers) {
        if (peer.voter) ++push->servers;
        peer.id == own ? ++push->have : ++push->open;
    }
    for (const auto& peer : peers)
        if (peer.id != own) push_to(push, peer.address, peer.voter);
    std::function<void()> notify;
    {
        const std::lock_guard lock(push->mutex);
        notify = push->outcome();
    }
    if (notify) notify();
}

void KeyExchange::push_to(const std::shared_ptr<Push>& push, const std::string& address, bool voter) {
    const std::shared_ptr<const Message> request(push, &push->key);
    call_peer(address, "RootKeys.Store", request,
              [this, push, address, voter](const Result<std::unique_ptr<Message>>& response) {
                  // Retry, because a busy server can miss the connection timeout.
                  if (!response && response.error().code() == Code::Unavailable &&
                      replica_.runtime.mono_now() < push->deadline) {
                      const std::lock_guard lock(mutex_);
                      if (!stopped_) {
                          retries_.push_back([this, push, address, voter] { push_to(push, address, voter); });
                          return;
                      }
                  }
                  std::function<void()> notify;
                  {
                      const std::lock_guard lock(push->mutex);
                      --push->open;
                      if (response && voter) ++push->have;
                      if (!response)
                          push->errors.push_back(fmt::format("{}: {}", address, response.error().message()));
                      notify = push->outcome();
                  }
                  if (notify) notify();
              });
}

void KeyExchange::sync(bool is_leader) {
    std::vector<std::function<void()>> retries;
    {
        const std::lock_guard lock(mutex_);
        retries.swap(retries_);
    }
    for (const auto& retry : retries) retry();
    learn_start_index();
    std::vector<std::string> missing;
    replica_.store.snapshot()->root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        const auto& id = key->key_id();
        // Only followers mark a pending key file as permanent here. On the leader, KeyRotator does so, and
        // it may be in the middle of removing this key.
        if (!keyring_.load(id))
            missing.push_back(id);
        else if (!is_leader)
            keyring_.settle(id, Keyring::Resolution::Keep);
    });
    auto others = replica_.log().peers();
    std::erase_if(others, [own = replica_.log().standing().id](const auto& peer) { return peer.id == own; });
    std::string address;
    {
        const std::lock_guard lock(mutex_);
        std::erase_if(failed_fetches_, [&](const auto& entry) { return keyring_.has(entry.first); });
        if (missing.empty() || others.empty() || stopped_ || std::exchange(fetching_, true)) return;
        address = others[next_peer_++ % others.size()].address;
        for (const auto& id : missing)
            if (++failed_fetches_[id] == static_cast<int>(2 * others.size()) + 1)
                log::error(
                    "server.keyring",
                    "a root key is missing on all reachable servers: its variables cannot be decrypted",
                    {{"key", id}});
    }
    fetch(address, missing, keyring_,
          [this, address, missing](const Status& status) { on_fetched(address, missing, status); });
}

void KeyExchange::learn_start_index() {
    const auto standing = replica_.log().standing();
    if (start_index_ != kUnknownIndex || !standing.leader) return;
    if (standing.leader->id == standing.id) return start_index_.store(standing.last_index);
    call_peer(standing.leader->address, "Operator.Progress", std::make_shared<cluster::StatusRequest>(),
              [this](Result<std::unique_ptr<Message>> response) {
                  if (response)
                      start_index_ = static_cast<cluster::ProgressResponse&>(**response).last_index();
              });
}

void KeyExchange::changed(const Changes& changes) {
    for (const auto& change : changes) {
        const auto removed = change.was<RootKeys>();
        if (!removed || change.now<RootKeys>()) continue;
        const bool replayed = change.index - replica_.store.snapshot()->ahead <= start_index_;
        replica_.pool.post([this, replayed, id = removed->key_id()] {
            // Delete the removed key's file, except in two cases: this is an old removal replayed at startup
            // and an operator has put the file back, or a restored snapshot uses the key again.
            if ((replayed && keyring_.was_loaded(id)) || replica_.store.snapshot()->root_keys.find(id))
                return;
            keyring_.settle(id, Keyring::Resolution::Discard);
        });
    }
}

void KeyExchange::fetch(const std::string& address, const std::vector<std::string>& ids, Keyring& into,
                        std::function<void(Status)> done) {
    const auto request = std::make_shared<cluster::RootKeyIds>();
    for (const auto& id : ids) request->add_key_ids(id);
    call_peer(address, "RootKeys.Fetch", request,
              [&into, done = std::move(done)](Result<std::unique_ptr<Message>> response) {
                  if (!response) return done(Error(Code::Unavailable, response.error().message()));
                  Status status;
                  for (auto& key : *static_cast<cluster::RootKeysFetched&>(**response).mutable_keys()) {
                      if (auto stored = into.import_key(key); !stored) status = std::move(stored);
                      crypto::wipe(*key.mutable_key());
                  }
                  done(std::move(status));
              });
}

void KeyExchange::on_fetched(const std::string& address, const std::vector<std::string>& ids,
                             const Status& status) {
    for (const auto& id : ids) {
        if (!keyring_.has(id)) continue;
        keyring_.settle(id, Keyring::Resolution::Keep);
        log::info("server.keyring", "got a root key from another server",
                  {{"key", id}, {"address", address}});
    }
    if (!status && status.error().code() != Code::Unavailable)
        log::error("server.keyring", "cannot store a root key fetched from another server",
                   {{"error", status.error().message()}});
    const std::lock_guard lock(mutex_);
    fetching_ = false;
}

void KeyExchange::call_peer(const std::string& address, std::string_view method,
                            std::shared_ptr<const Message> request, ports::ClusterPort::Done done) {
    const auto cancel = std::make_shared<ports::CancelToken>();
    bool stopped;
    {
        const std::lock_guard lock(mutex_);
        stopped = stopped_;
        if (!stopped) in_flight_.insert(cancel);
    }
    if (stopped) return done(shutdown_error());
    const auto timer = replica_.timers.schedule(replica_.runtime.mono_now() + kKeyRpcTimeoutNs,
                                                [cancel] { cancel->cancel(); });
    ports::ServerChannel(address, replica_.options.tls, replica_.region)
        .call(
            ports::cluster_method(method), request, 0,
            [this, cancel, timer, done = std::move(done)](Result<std::unique_ptr<Message>> response) {
                replica_.timers.cancel(timer);
                done(std::move(response));
                // This must come last: once stop() is notified, this object may be destroyed.
                const std::lock_guard lock(mutex_);
                in_flight_.erase(cancel);
                if (in_flight_.empty()) idle_.notify_all();
            },
            cancel);
}

void KeyExchange::stop() {
    std::set<std::shared_ptr<ports::CancelToken>> open;
    std::vector<std::function<void()>> retries;
    {
        const std::lock_guard lock(mutex_);
        stopped_ = true;
        open = in_flight_;
        retries.swap(retries_);
    }
    for (const auto& retry : retries) retry();  // each retry now fails immediately
    for (const auto& cancel : open) cancel->cancel();
    std::unique_lock lock(mutex_);
    idle_.wait(lock, [this] { return in_flight_.empty(); });
}

}  // namespace drover::server
