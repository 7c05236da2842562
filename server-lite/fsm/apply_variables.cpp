// SPDX-License-Identifier: Apache-2.0
// Applies changes to variables, locks, root keys and signing keys. Secrets arrive already encrypted.
#include "server-lite/fsm/apply_parts.h"

namespace drover::server {
namespace {

constexpr std::string_view kActive = "active", kInactive = "inactive", kRekeying = "rekeying",
                           kPrepublished = "prepublished";

using cmd::VariableChange;

Error not_active(std::string_view key_id) {
    return make_error(Code::FailedPrecondition, "root key {} is no longer active", key_id);
}

// Fails with Aborted if the check-and-set index or the variable's lock forbids the change. API users do not
// see these error messages; they receive the current variable instead.
Status may_change(const VariableChange& change, const cmd::StoredVariable* found) {
    const uint64_t index = found ? found->meta().modify_index() : 0;
    if (change.check() && index != change.check_index())
        return make_error(Code::Aborted, "the variable has modify index {}, not {}", index,
                          change.check_index());
    const bool locked = found && found->meta().has_lock();
    const bool holds = locked && !change.lock_id().empty() && found->lock_id() == change.lock_id();
    const bool as_holder = change.action() != VariableChange::LOCK && !change.lock_id().empty();
    if (as_holder ? !holds : locked)
        return make_error(Code::Aborted, "the variable is {}", locked ? "locked" : "not locked");
    return {};
}

void expire(StateWriter& w, const cmd::StoredVariable& variable) {
    auto changed = std::make_shared<cmd::StoredVariable>(variable);
    if (!variable.lock_id().empty()) {
        changed->clear_lock_id();
    } else {
        changed->mutable_meta()->clear_lock();
        changed->mutable_meta()->set_modify_index(w.index());
        changed->mutable_meta()->set_modify_time(w.time());
    }
    w.put<Variables>(std::move(changed));
}

void put_key(StateWriter& w, const model::RootKeyMeta& key, std::string_view state) {
    auto changed = std::make_shared<model::RootKeyMeta>(key);
    const auto found = w.state().root_keys.get(key.key_id());
    changed->set_create_index(found ? found->create_index() : w.index());
    changed->set_modify_index(w.index());
    changed->set_state(std::string(state));
    w.put<RootKeys>(std::move(changed));
}

// Marks a signing key as in use (`signs`) or retired. It is in use while its root key is active or
// prepublished.
void set_signing(StateWriter& w, const std::string& key_id, bool signs) {
    const auto found = w.state().signing_keys.get(key_id);
    if (!found || (found->ended_index() == 0) == signs) return;
    auto changed = std::make_shared<cmd::SigningKey>(*found);
    changed->set_ended_index(signs ? 0 : w.index());
    w.put<SigningKeys>(std::move(changed));
}

}  // namespace

Status variable_change(StateWriter& w, const VariableChange& change) {
    const auto key = pair_key(change.namespace_(), change.path());
    const auto found = w.state().variables.get(key);
    if (change.action() == VariableChange::EXPIRE) {
        if (found && found->meta().has_lock() && found->lock_id() == change.lock_id()) expire(w, *found);
        return {};
    }
    DROVER_CHECK(may_change(change, found.get()));
    if (!change.key_id().empty()) {
        const auto active = w.state().active_root_key();
        if (!active || active->key_id() != change.key_id()) return not_active(change.key_id());
    }
    if (change.action() == VariableChange::DELETE) {
        w.remove<Variables>(key);
        return {};
    }
    if (!found && change.key_id().empty()) return make_error(Code::Aborted, "the variable is gone");

    auto changed =
        found ? std::make_shared<cmd::StoredVariable>(*found) : std::make_shared<cmd::StoredVariable>();
    auto& meta = *changed->mutable_meta();
    if (!found) {
        meta.set_namespace_(change.namespace_());
        meta.set_path(change.path());
        meta.set_create_index(w.index());
        meta.set_create_time(w.time());
    }
    if (!change.key_id().empty()) {
        changed->set_key_id(change.key_id());
        changed->set_items(change.items());
    }
    if (change.action() == VariableChange::LOCK) {
        changed->set_lock_id(change.lock_id());
        *meta.mutable_lock() = change.lock();
    } else if (change.action() == VariableChange::UNLOCK) {
        changed->clear_lock_id();
        meta.clear_lock();
    }
    meta.set_modify_index(w.index());
    meta.set_modify_time(w.time());
    w.put<Variables>(std::move(changed));
    return {};
}

Status variable_reseal(StateWriter& w, const cmd::VariableReseal& command) {
    const auto active = w.state().active_root_key();
    if (!active || active->key_id() != command.key_id()) return not_active(command.key_id());
    for (const auto& item : command.items()) {
        const auto found = w.state().variables.get(pair_key(item.namespace_(), item.path()));
        if (!found || found->meta().modify_index() != item.modify_index()) continue;
        auto changed = std::make_shared<cmd::StoredVariable>(*found);
        changed->set_key_id(command.key_id());
        changed->set_items(item.items());
        w.put<Variables>(std::move(changed));
    }
    return {};
}

Status root_key_set(StateWriter& w, const cmd::RootKeySet& command) {
    const auto& key = command.key();
    if (key.create_index() != 0 && !w.state().root_keys.find(key.key_id()))
        return {};  // removed in the meantime
    if (key.state() == kActive) {
        const auto active = w.state().active_root_key();
        if ((active ? active->key_id() : "") != command.replaces())
            return make_error(Code::Aborted, "another root key was made active in the meantime");
        std::vector<RowPtr<RootKeys>> others;
        w.state().root_keys.each([&](std::string_view id, const RowPtr<RootKeys>& other) {
            const bool used = other->state() == kActive || (command.reseal() && other->state() == kInactive);
            if (used && id != key.key_id()) others.push_back(other);
        });
        for (const auto& other : others) {
            put_key(w, *other, command.reseal() ? kRekeying : kInactive);
            set_signing(w, other->key_id(), false);
        }
    }
    put_key(w, key, key.state());
    set_signing(w, key.key_id(), key.state() == kActive || key.state() == kPrepublished);
    return {};
}

Status root_key_remove(StateWriter& w, const cmd::RootKeyRemove& command) {
    const auto found = w.state().root_keys.get(command.key_id());
    if (!found) return make_error(Code::NotFound, "root key {} not found", command.key_id());
    if (found->state() == kActive)
        return make_error(Code::FailedPrecondition, "root key {} is active: rotate the keyring first",
                          command.key_id());
    if (const auto ca = w.state().cluster_ca.get(""); ca && ca->root_key_id() == command.key_id())
        return make_error(
            Code::FailedPrecondition,
            "root key {} encrypts the cluster CA: try again once the leader has re-encrypted it",
            command.key_id());
    const auto used = w.state().variables.in(Variables::ByRootKey, command.key_id()).size();
    if (used > 0 && !command.force())
        return make_error(Code::FailedPrecondition,
                          "root key {} is in use: it encrypts {} variable{}. Rotate with -full first, or "
                          "use -force and lose the data",
                          command.key_id(), used, used == 1 ? "" : "s");
    w.remove<RootKeys>(command.key_id());
    // The signing key remains to verify identities that are still in use, unless the removal is forced.
    if (command.force()) w.remove<SigningKeys>(command.key_id());
    return {};
}

Status signing_key_change(StateWriter& w, const cmd::SigningKeyChange& change) {
    for (const auto& id : change.removed()) w.remove<SigningKeys>(id);
    if (!change.has_key()) return {};
    const auto root_key = w.state().root_keys.get(change.key().key_id());
    if (!root_key || w.state().signing_keys.find(change.key().key_id())) return {};
    auto made = std::make_shared<cmd::SigningKey>(change.key());
    made->set_create_index(w.index());
    const bool signs = root_key->state() == kActive || root_key->state() == kPrepublished;
    made->set_ended_index(signs ? 0 : w.index());
    w.put<SigningKeys>(std::move(made));
    return {};
}

}  // namespace drover::server
