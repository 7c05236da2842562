// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/key_exchange.h"

#include "base/log.h"
#include "base/strings.h"
#include "proto/cluster/operator.pb.h"
#include "proto/cluster/root_keys.pb.h"
#include "rpc/server_channel.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/core.h"
#include "server-lite/state/feature_level.h"

namespace drover::server {
namespace {

constexpr int64_t kKeyAnswerNs = 5 * kSecond;

Status check_no_server_stopped(const State& current, const std::vector<raft::Peer>& running) {
    std::vector<std::string> stopped;
    for (const auto& known : state::known_servers(current))
        if (std::ranges::find(running, known.id(), &raft::Peer::id) == running.end())
            stopped.push_back(
                fmt::format("{} (ID {})", known.name().empty() ? known.address() : known.name(), known.id()));
    if (stopped.empty()) return {};
    return make_error(Code::FailedPrecondition,
                      "a new root key must reach every server, and these are stopped: {}. Start them, or run "
                      "`drover operator raft remove-peer -peer-id ID` for those that are gone",
                      join(stopped, ", "));
}

}  // namespace

// Tracks the distribution of one key to the peers.
struct KeyExchange::Gift {
    ~Gift() { wipe(*key.mutable_key()); }

    cluster::RootKeyBytes key;
    Quorum quorum = Quorum::Majority;
    int64_t until = 0;                       // deadline for retries
    std::mutex mutex;                        // guards the members below
    size_t servers = 0, have = 0, open = 0;  // voters; voters that have the key; pending RPCs
    std::vector<std::string> refusals;
    std::function<void(Status)> done;  // null once called

    // Returns the completion callback once the outcome is known, otherwise null. Requires `mutex`.
    std::function<void()> outcome() {
        const size_t needed = quorum == Quorum::All ? servers : servers / 2 + 1;
        const bool enough = have >= needed;
        if (!done || (!enough && open > 0)) return {};
        Status status;
        if (!enough)
            status = make_error(Code::Unavailable, "a root key reached {} of {} servers, and needs {}: {}",
                                have, servers, needed, join(refusals, "; "));
        return [done = std::exchange(done, nullptr), status] { done(status); };
    }
};

void KeyExchange::give(const std::string& key_id, Quorum quorum, std::function<void(Status)> done) {
    const auto peers = core_.log->peers();
    if (quorum == Quorum::All)
        if (auto all = check_no_server_stopped(*core_.store.snapshot(), peers); !all)
            return done(std::move(all));
    auto gift = std::make_shared<Gift>();
    if (auto key = core_.keyring->export_key(key_id, gift->key); !key) return done(std::move(key).error());
    gift->until = core_.runtime.mono_now() + kKeyAnswerNs;
    gift->quorum = quorum;
    gift->done = std::move(done);
    const auto own = core_.log->standing().id;
    for (const auto& peer : peers) {
        if (peer.voter) ++gift->servers;
        peer.id == own ? ++gift->have : ++gift->open;
    }
    for (const auto& peer : peers)
        if (peer.id != own) give_to(gift, peer.address, peer.voter);
    std::function<void()> tell;
    {
        const std::lock_guard lock(gift->mutex);
        tell = gift->outcome();
    }
    if (tell) tell();
}

void KeyExchange::give_to(const std::shared_ptr<Gift>& gift, const std::string& address, bool voter) {
    const std::shared_ptr<const Message> request(gift, &gift->key);
    ask(address, "RootKeys.Store", request,
        [this, gift, address, voter](const Result<std::unique_ptr<Message>>& answer) {
            // Retry, because a busy server can miss the connection timeout.
            if (!answer && answer.error().code() == Code::Unavailable &&
                core_.runtime.mono_now() < gift->until) {
                const std::lock_guard lock(mutex_);
                if (!stopped_) {
                    again_.push_back([this, gift, address, voter] { give_to(gift, address, voter); });
                    return;
                }
            }
            std::function<void()> tell;
            {
                const std::lock_guard lock(gift->mutex);
                --gift->open;
                if (answer && voter) ++gift->have;
                if (!answer)
                    gift->refusals.push_back(fmt::format("{}: {}", address, answer.error().message()));
                tell = gift->outcome();
            }
            if (tell) tell();
        });
}

void KeyExchange::look() {
    std::vector<std::function<void()>> again;
    {
        const std::lock_guard lock(mutex_);
        again.swap(again_);
    }
    for (const auto& give : again) give();
    learn_start_index();
    std::vector<std::string> missing;
    const bool leads = core_.leader();
    core_.store.snapshot()->root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        const auto& id = key->key_id();
        if (!core_.keyring->load(id))
            missing.push_back(id);
        else if (!leads)  // the leader's KeyRotator resolves pending keys, and may be removing this one
            core_.keyring->settle(id, Keyring::Resolution::Keep);
    });
    auto others = core_.log->peers();
    std::erase_if(others, [own = core_.log->standing().id](const auto& peer) { return peer.id == own; });
    std::string address;
    {
        const std::lock_guard lock(mutex_);
        std::erase_if(asked_, [&](const auto& entry) { return core_.keyring->has(entry.first); });
        if (missing.empty() || others.empty() || stopped_ || std::exchange(fetching_, true)) return;
        address = others[next_++ % others.size()].address;
        for (const auto& id : missing)
            if (++asked_[id] == static_cast<int>(2 * others.size()) + 1)
                log::error(
                    "server.keyring",
                    "a root key is missing here and at all other servers that answer: the variables that it "
                    "has sealed are out of reach",
                    {{"key", id}});
    }
    fetch(address, missing, *core_.keyring,
          [this, address, missing](const Status& status) { fetched(address, missing, status); });
}

void KeyExchange::learn_start_index() {
    const auto standing = core_.log->standing();
    if (start_index_ != kUnknownIndex || !standing.leader) return;
    if (standing.leader->id == standing.id) return start_index_.store(standing.last_index);
    ask(standing.leader->address, "Operator.Progress", std::make_shared<cluster::StatusRequest>(),
        [this](Result<std::unique_ptr<Message>> response) {
            if (response) start_index_ = static_cast<cluster::ProgressResponse&>(**response).last_index();
        });
}

void KeyExchange::changed(const Changes& changes) {
    for (const auto& change : changes) {
        const auto removed = change.was<RootKeys>();
        if (!removed || change.now<RootKeys>()) continue;
        const bool replayed = change.index - core_.store.snapshot()->ahead <= start_index_;
        core_.pool.post([this, replayed, id = removed->key_id()] {
            // Since the removal, an operator may have put the file back, or restored a state that uses it.
            if ((replayed && core_.keyring->was_loaded(id)) || core_.store.snapshot()->root_keys.find(id))
                return;
            core_.keyring->settle(id, Keyring::Resolution::Discard);
        });
    }
}

void KeyExchange::fetch(const std::string& address, const std::vector<std::string>& ids, Keyring& into,
                        std::function<void(Status)> done) {
    const auto request = std::make_shared<cluster::RootKeyIds>();
    for (const auto& id : ids) request->add_key_ids(id);
    ask(address, "RootKeys.Fetch", request,
        [&into, done = std::move(done)](Result<std::unique_ptr<Message>> response) {
            if (!response) return done(Error(Code::Unavailable, response.error().message()));
            Status status;
            for (auto& key : *static_cast<cluster::RootKeysFetched&>(**response).mutable_keys()) {
                if (auto stored = into.import_key(key); !stored) status = std::move(stored);
                wipe(*key.mutable_key());
            }
            done(std::move(status));
        });
}

void KeyExchange::fetched(const std::string& address, const std::vector<std::string>& ids,
                          const Status& status) {
    for (const auto& id : ids) {
        if (!core_.keyring->has(id)) continue;
        core_.keyring->settle(id, Keyring::Resolution::Keep);
        log::info("server.keyring", "got a root key from another server",
                  {{"key", id}, {"address", address}});
    }
    if (!status && status.error().code() != Code::Unavailable)
        log::error("server.keyring", "a root key of another server cannot be stored",
                   {{"error", status.error().message()}});
    const std::lock_guard lock(mutex_);
    fetching_ = false;
}

void KeyExchange::ask(const std::string& address, std::string_view method,
                      std::shared_ptr<const Message> request, ports::ClusterPort::Done done) {
    const auto cancel = std::make_shared<ports::CancelToken>();
    bool stopped;
    {
        const std::lock_guard lock(mutex_);
        stopped = stopped_;
        if (!stopped) open_.insert(cancel);
    }
    if (stopped) return done(Error(Code::Cancelled, "the server is shutting down"));
    const auto timer =
        core_.timers.schedule(core_.runtime.mono_now() + kKeyAnswerNs, [cancel] { cancel->cancel(); });
    ports::ServerChannel(address, core_.tls, core_.region)
        .call(
            ports::cluster_method(method), request, 0,
            [this, cancel, timer, done = std::move(done)](Result<std::unique_ptr<Message>> answer) {
                core_.timers.cancel(timer);
                done(std::move(answer));
                // This must come last: once stop() is notified, this object may be destroyed.
                const std::lock_guard lock(mutex_);
                open_.erase(cancel);
                if (open_.empty()) none_open_.notify_all();
            },
            cancel);
}

void KeyExchange::stop() {
    std::set<std::shared_ptr<ports::CancelToken>> open;
    std::vector<std::function<void()>> again;
    {
        const std::lock_guard lock(mutex_);
        stopped_ = true;
        open = open_;
        again.swap(again_);
    }
    for (const auto& give : again) give();  // each retry now fails immediately
    for (const auto& cancel : open) cancel->cancel();
    std::unique_lock lock(mutex_);
    none_open_.wait(lock, [this] { return open_.empty(); });
}

}  // namespace drover::server
