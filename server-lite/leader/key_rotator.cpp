// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/key_rotator.h"

#include "base/clock.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"

namespace drover::server {
namespace {

// Limits per log entry when re-encrypting variables.
constexpr int kReencryptItemsMax = 256;
constexpr size_t kReencryptBytesMax = 1u << 20;

void log_key_event(std::string_view what, const std::string& key_id, const Status& status) {
    if (status)
        log::info("server.keyring", what, {{"key", key_id}});
    else if (status.error().code() != Code::Cancelled)
        log::warn("server.keyring", what, {{"key", key_id}, {"error", status.error().message()}});
}

}  // namespace

void KeyRotator::begin(const State& state) {
    // Keep or delete the key files that earlier leadership terms left pending. This must finish before the
    // new term creates pending files of its own, so it runs here even though it blocks the apply thread on
    // disk I/O.
    keyring_.settle_all([&](const std::string& id) { return state.root_keys.find(id) != nullptr; });
    state.root_keys.each([&](std::string_view, const RowPtr<RootKeys>& key) {
        const auto used = state.variables.in(Variables::ByRootKey, key->key_id()).size();
        if (!keyring_.has(key->key_id()) && is_only_server() && (used > 0 || key->state() == "active"))
            log::error("server.keyring", "a root key is missing: its variables cannot be decrypted",
                       {{"key", key->key_id()}, {"variables", used}});
    });
    term_.post([this] { reconcile(); });
}

void KeyRotator::changed(const Effects& effects) {
    if (effects.root_keys) term_.post([this] { reconcile(); });
}

void KeyRotator::active(Done then) {
    // If the leader lacks the active key but other servers may have it, fail instead of creating a
    // replacement. With two different keys, each server could decrypt only some of the variables.
    const auto current = replica_.store.snapshot()->active_root_key();
    if (current && !keyring_.has(current->key_id()) && !is_only_server())
        return then(
            make_error(Code::FailedPrecondition,
                       "root key {} is not on the leader, which is fetching it from the other servers",
                       current->key_id()));
    std::string id;
    {
        std::lock_guard lock(mutex_);
        const auto key = replica_.store.snapshot()->active_root_key();
        if (key && keyring_.has(key->key_id())) {
            id = key->key_id();
        } else {
            waiting_.push_back(then);
            if (waiting_.size() > 1) return;
        }
    }
    if (!id.empty()) return then(id);
    rotate({}, [this](const Result<std::string>& key) {
        std::vector<Done> waiting;
        {
            std::lock_guard lock(mutex_);
            waiting.swap(waiting_);
        }
        for (const auto& each : waiting) each(key);
    });
}

bool KeyRotator::is_only_server() const {
    return replica_.log().peers().size() <= 1;
}

void KeyRotator::rotate(const Rotation& rotation, Done done) {
    auto made = keyring_.make(replica_.runtime.new_uuid());
    if (!made) return done(std::move(made).error());
    if (!key_exchange_) return propose_new(rotation, *made, std::move(done));
    // With etcd, a rotation requires every server to store the new key. The first key needs only a majority,
    // because no variable or identity works until it exists.
    const bool needs_all =
        replica_.config.log().engine() == "etcd" && replica_.store.snapshot()->active_root_key();
    const auto quorum = needs_all ? KeyExchange::Quorum::All : KeyExchange::Quorum::Majority;
    key_exchange_->distribute(
        *made, quorum,
        [this, self = term_.shared_from_this(), rotation, id = *made, done = std::move(done)](Status given) {
            if (given) return propose_new(rotation, id, done);
            const Result<uint64_t> refused = given.error();
            resolve_key_file(id, refused, Keyring::Resolution::Keep,
                             [refused, done] { done(refused.error()); });
        });
}

void KeyRotator::propose_new(const Rotation& rotation, const std::string& id, Done done) {
    const auto current = replica_.store.snapshot()->active_root_key();
    const int64_t now = replica_.runtime.unix_now();
    cmd::Command command;
    command.set_request_id(rotation.request_id);
    auto& set = *command.mutable_root_key_set();
    set.set_replaces(current ? current->key_id() : "");
    set.set_reseal(rotation.full);
    auto& key = *set.mutable_key();
    key.set_key_id(id);
    key.set_algorithm(std::string(kKeyAlgorithm));
    key.set_create_time(now);
    key.set_publish_time(rotation.publish_time);
    key.set_state(rotation.publish_time > now ? "prepublished" : "active");
    term_.propose(std::move(command), [this, id, done = std::move(done)](Result<uint64_t> index) {
        resolve_key_file(id, index, Keyring::Resolution::Keep, [id, index, done] {
            if (!index) return done(index.error());
            done(id);
        });
    });
}

void KeyRotator::remove(const std::string& key_id, bool force, const std::string& request_id,
                        std::function<void(Result<uint64_t>)> done) {
    if (auto retired = keyring_.retire(key_id); !retired) return done(std::move(retired).error());
    cmd::Command command;
    command.set_request_id(request_id);
    command.mutable_root_key_remove()->set_key_id(key_id);
    command.mutable_root_key_remove()->set_force(force);
    term_.propose(std::move(command), [this, key_id, done = std::move(done)](Result<uint64_t> index) {
        resolve_key_file(key_id, index, Keyring::Resolution::Discard, [index, done] { done(index); });
    });
}

void KeyRotator::resolve_key_file(const std::string& key_id, const Result<uint64_t>& index,
                                  Keyring::Resolution fate, std::function<void()> then) {
    const auto refused =
        fate == Keyring::Resolution::Keep ? Keyring::Resolution::Discard : Keyring::Resolution::Keep;
    // A canceled proposal may still have been committed. The next begin() resolves its key file.
    const bool unknown = !index && index.error().code() == Code::Cancelled;
    // Post directly to the pool: Term::post() drops work when leadership is lost, but `then` must always run.
    auto settle = [this, self = term_.shared_from_this(), key_id, unknown, fate = index ? fate : refused,
                   then = std::move(then)] {
        if (!unknown) keyring_.settle(key_id, fate);
        then();
    };
    if (!replica_.pool.post(settle)) settle();
}

void KeyRotator::reconcile() {
    const auto state = replica_.store.snapshot();
    const int64_t now = replica_.runtime.unix_now();
    const int64_t lifetime = replica_.config.root_key_rotation_threshold();
    const bool settled = term_.clock_is_settled();
    RowPtr<RootKeys> next;
    std::string expired, unused, old_key;
    state->root_keys.each([&](std::string_view id, const RowPtr<RootKeys>& key) {
        const int64_t age = now - std::max(key->create_time(), key->publish_time());
        if (key->state() == "prepublished" && (!next || key->publish_time() < next->publish_time()))
            next = key;
        if (key->state() == "active" && settled && std::abs(age) > lifetime) expired = id;
        if (key->state() == "inactive" && settled &&
            age > lifetime + replica_.config.root_key_gc_threshold() &&
            state->variables.in(Variables::ByRootKey, id).empty())
            unused = id;
        if (key->state() == "rekeying" && old_key.empty()) old_key = id;
    });
    const bool due = next && next->publish_time() <= now;
    const int64_t interval = replica_.config.root_key_gc_interval();
    bool busy;
    {
        std::lock_guard lock(mutex_);
        if (timer_ != 0) term_.cancel(timer_);
        timer_ = term_.after(next && !due ? std::min(interval, next->publish_time() - now) : interval,
                             [this] { reconcile(); });
        const auto current = state->root_keys.get(reencrypting_);
        busy = current && current->state() == "rekeying";
        if (!busy) reencrypting_ = old_key;
    }
    if (due)
        publish(*state, *next);
    else if (!expired.empty())
        rotate({}, [expired](const Result<std::string>& made) {
            log_key_event("rotating an expired root key", expired, made ? Status() : Status(made.error()));
        });
    if (!unused.empty())
        remove(unused, false, "", [unused](const Result<uint64_t>& index) {
            log_key_event("removing an unused root key", unused, index ? Status() : Status(index.error()));
        });
    if (!busy && !old_key.empty()) reencrypt(old_key, "");
}

void KeyRotator::publish(const State& state, const model::RootKeyMeta& key) {
    cmd::Command command;
    auto& set = *command.mutable_root_key_set();
    *set.mutable_key() = key;
    set.mutable_key()->set_state("active");
    if (const auto current = state.active_root_key()) set.set_replaces(current->key_id());
    term_.propose_with_retry(std::move(command), "publish a root key", [this] { reconcile(); });
}

void KeyRotator::reencrypt(const std::string& old_key, const std::string& after) {
    const auto state = replica_.store.snapshot();
    const auto active = state->active_root_key();
    cmd::Command command;
    auto& batch = *command.mutable_variable_reseal();
    batch.set_key_id(active->key_id());
    std::string last = after;
    size_t bytes = 0;
    state->variables.each_in(Variables::ByRootKey, old_key, [&](const RowPtr<Variables>& variable) {
        const auto aad = Variables::key(*variable);
        if (aad <= after) return true;  // skip variables that an earlier batch failed to decrypt
        last = aad;
        auto plain = keyring_.decrypt(old_key, variable->items(), aad);
        auto ciphertext =
            plain ? keyring_.encrypt(active->key_id(), *plain, aad) : Result<std::string>(plain.error());
        if (plain) crypto::wipe(*plain);
        if (!ciphertext) {
            log::error("server.keyring", "cannot re-encrypt a variable; it keeps its old root key",
                       {{"path", variable->meta().path()}, {"error", ciphertext.error().message()}});
            return true;
        }
        bytes += ciphertext->size();
        auto& item = *batch.add_items();
        item.set_namespace_(variable->meta().namespace_());
        item.set_path(variable->meta().path());
        item.set_modify_index(variable->meta().modify_index());
        item.set_items(std::move(*ciphertext));
        return bytes < kReencryptBytesMax && batch.items_size() < kReencryptItemsMax;
    });
    if (batch.items().empty()) return finish(old_key);
    term_.propose(std::move(command), [this, old_key, after, last](const Result<uint64_t>& index) {
        if (index) {
            term_.post([this, old_key, last] { reencrypt(old_key, last); });
        } else if (index.error().code() != Code::Cancelled) {
            log::warn("server.keyring", "failed to re-encrypt variables, trying again",
                      {{"error", index.error().message()}});
            term_.after(kSecond, [this, old_key, after] { reencrypt(old_key, after); });
        }
    });
}

void KeyRotator::finish(const std::string& old_key) {
    const auto key = replica_.store.snapshot()->root_keys.get(old_key);
    if (!key || key->state() != "rekeying") return;
    cmd::Command command;
    *command.mutable_root_key_set()->mutable_key() = *key;
    command.mutable_root_key_set()->mutable_key()->set_state("inactive");
    term_.propose_with_retry(std::move(command), "deactivate a root key",
                             [this, old_key] { finish(old_key); });
}

}  // namespace drover::server
