// SPDX-License-Identifier: Apache-2.0
#include "server-lite/leader/variable_locks.h"

namespace drover::server {

void VariableLocks::begin(const State& state) {
    state.variables.each([&](std::string_view key, const RowPtr<Variables>& variable) {
        reconcile(std::string(key), variable.get());
    });
}

void VariableLocks::changed(const Effects& effects) {
    for (const auto& [key, variable] : effects.variables) reconcile(key, variable.get());
}

void VariableLocks::reconcile(const std::string& key, const cmd::StoredVariable* variable) {
    std::lock_guard lock(mutex_);
    const auto found = timers_.find(key);
    if (!variable || !variable->meta().has_lock()) {
        if (found == timers_.end()) return;
        term_.cancel(found->second.id);
        timers_.erase(found);
        return;
    }
    if (found != timers_.end() && found->second.lock_id == variable->lock_id())
        return;  // the lock is unchanged
    auto& timer = timers_[key];
    timer.lock_id = variable->lock_id();
    const auto& terms = variable->meta().lock();
    timer.length = timer.lock_id.empty() ? terms.lock_delay() : terms.ttl();
    start(key, timer);
}

void VariableLocks::start(const std::string& key, Timer& timer) {
    if (timer.id != 0) term_.cancel(timer.id);
    timer.generation = ++generations_;
    timer.awake = awake_.since();
    timer.id =
        term_.after(timer.length, [this, key, generation = timer.generation] { on_timer(key, generation); });
}

bool VariableLocks::renew(const std::string& key, const std::string& lock_id) {
    std::lock_guard lock(mutex_);
    const auto found = timers_.find(key);
    if (found == timers_.end() || found->second.id == 0 || found->second.lock_id != lock_id) return false;
    start(key, found->second);
    return true;
}

void VariableLocks::on_timer(const std::string& key, uint64_t generation) {
    std::string lock_id;
    {
        std::lock_guard lock(mutex_);
        const auto found = timers_.find(key);
        if (found == timers_.end() || found->second.generation != generation)
            return;  // the lock was renewed after this timer fired
        if (found->second.awake != awake_.since()) return start(key, found->second);
        found->second.id = 0;  // reject renewals from now on, even before the expiry is committed
        lock_id = found->second.lock_id;
    }
    expire(key, lock_id);
}

void VariableLocks::expire(const std::string& key, const std::string& lock_id) {
    const auto variable = replica_.store.snapshot()->variables.get(key);
    if (!variable || !variable->meta().has_lock() || variable->lock_id() != lock_id) return;
    cmd::Command command;
    auto& change = *command.mutable_variable_change();
    change.set_action(cmd::VariableChange::EXPIRE);
    change.set_namespace_(variable->meta().namespace_());
    change.set_path(variable->meta().path());
    change.set_lock_id(lock_id);
    term_.propose_with_retry(std::move(command), "expire a variable lock",
                             [this, key, lock_id] { expire(key, lock_id); });
}

}  // namespace drover::server
