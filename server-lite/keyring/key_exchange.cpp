// SPDX-License-Identifier: Apache-2.0
#include "server-lite/keyring/key_exchange.h"

#include "base/log.h"
#include "base/strings.h"
#include "ports/server_channel.h"
#include "proto/cluster/root_keys.pb.h"
#include "server-lite/core.h"
#include "server-lite/keyring/keyring.h"

namespace drover::server {
namespace {

constexpr int64_t kKeyAnswerNs = 5 * kSecond;  // that a server has for one

}  // namespace

// What becomes of a new key.
struct KeyExchange::Gift {
    ~Gift() { wipe(*key.mutable_key()); }

    cluster::RootKeyBytes key;
    int64_t until = 0;                       // whom it has not reached by then, it does not reach
    std::mutex mutex;                        // of what follows
    size_t servers = 0, have = 0, open = 0;  // voters; those that have it; all that have not answered
    std::vector<std::string> refusals;
    std::function<void(Status)> done;  // null when it was told

    // The caller holds the mutex. What is to be told now, if anything.
    std::function<void()> outcome() {
        const bool enough = have > servers / 2;
        if (!done || (!enough && open > 0)) return {};
        Status status;
        if (!enough)
            status = make_error(
                Code::Unavailable,
                "a new root key has come to {} of {} servers, and is used when a majority has it: {}", have,
                servers, join(refusals, "; "));
        return [done = std::exchange(done, nullptr), status] { done(status); };
    }
};

void KeyExchange::give(const std::string& key_id, std::function<void(Status)> done) {
    auto gift = std::make_shared<Gift>();
    if (auto key = core_.keyring->show(key_id, gift->key); !key) return done(std::move(key).error());
    gift->until = core_.runtime.mono_now() + kKeyAnswerNs;
    gift->done = std::move(done);
    const auto own = core_.log->standing().id;
    const auto peers = core_.log->peers();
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
            // A busy server may take longer than a connection is waited for.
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
    auto request = std::make_shared<cluster::RootKeyIds>();
    const bool leads = core_.leader();
    core_.store.snapshot()->root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        const auto& id = key->key_id();
        if (!core_.keyring->has(id))
            request->add_key_ids(id);
        else if (!leads)  // which settles its own, and may be taking this one out
            core_.keyring->settle(id, Keyring::Fate::Stays);
    });
    auto others = core_.log->peers();
    std::erase_if(others, [own = core_.log->standing().id](const auto& peer) { return peer.id == own; });
    std::string address;
    {
        const std::lock_guard lock(mutex_);
        std::erase_if(asked_, [&](const auto& entry) { return core_.keyring->has(entry.first); });
        if (request->key_ids().empty() || others.empty() || stopped_ || std::exchange(fetching_, true))
            return;
        address = others[next_++ % others.size()].address;
        for (const auto& id : request->key_ids())
            if (++asked_[id] == static_cast<int>(2 * others.size()) + 1)
                log::error(
                    "server.keyring",
                    "a root key is missing here and at all other servers that answer: the variables that it "
                    "has sealed are out of reach",
                    {{"key", id}});
    }
    ask(address, "RootKeys.Fetch", request,
        [this, address](Result<std::unique_ptr<Message>> answer) { fetched(address, std::move(answer)); });
}

void KeyExchange::changed(const Changes& changes) {
    for (const auto& change : changes)
        if (const auto before = change.was<RootKeys>(); before && !change.now<RootKeys>())
            core_.pool.post(
                [this, id = before->key_id()] { core_.keyring->settle(id, Keyring::Fate::Goes); });
}

void KeyExchange::fetched(const std::string& address, Result<std::unique_ptr<Message>> answer) {
    if (answer)
        for (const auto& key : static_cast<cluster::RootKeysFetched&>(**answer).keys()) {
            auto stored = core_.keyring->take(key);
            if (stored) core_.keyring->settle(key.key_id(), Keyring::Fate::Stays);
            if (stored)
                log::info("server.keyring", "got a root key from another server",
                          {{"key", key.key_id()}, {"address", address}});
            else
                log::error("server.keyring", "a root key of another server cannot be stored",
                           {{"key", key.key_id()}, {"error", stored.error().message()}});
        }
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
                // Last: stop() may be waiting for it, and then all of this goes.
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
    for (const auto& give : again) give();  // which ends at once now
    for (const auto& cancel : open) cancel->cancel();
    std::unique_lock lock(mutex_);
    none_open_.wait(lock, [this] { return open_.empty(); });
}

}  // namespace drover::server
