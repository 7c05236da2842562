// SPDX-License-Identifier: Apache-2.0
#include "server-lite/backup/save_restore.h"

#include <unistd.h>

#include <future>

#include "base/log.h"
#include "proto/cluster/operator.pb.h"
#include "server-lite/backup/key_bundle.h"
#include "server-lite/backup/preview.h"
#include "server-lite/backup/run_numbers.h"
#include "server-lite/ca/stored_ca.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/keyring/key_exchange.h"
#include "server-lite/replica/replica.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/restore.h"

namespace drover::server {
namespace {

constexpr size_t kRestoreEntryBytes = 1u << 20;

// Calls `start` with a completion callback, blocks until the callback runs, and returns its result.
template <class T, class Start>
T await_callback(const Start& start) {
    const auto promise = std::make_shared<std::promise<T>>();
    auto result = promise->get_future();
    start([promise](T value) { promise->set_value(std::move(value)); });
    return result.get();
}

// Copies the root keys `ids` to `into`. Looks in this server's keystore first, then asks the other servers.
Status gather_root_keys(const RestoreTarget& target, std::vector<std::string> ids, Keyring& into) {
    for (const auto& id : ids)
        if (target.keyring.load(id)) DROVER_CHECK(into.copy_from(target.keyring, id));
    const auto own_id = target.replica.log().standing().id;
    for (const auto& peer : target.replica.log().peers()) {
        std::erase_if(ids, [&](const std::string& id) { return into.has(id); });
        if (ids.empty() || peer.id == own_id || !target.key_exchange) continue;
        // Ignore errors. Keys that only an unreachable server has are treated as missing.
        (void)await_callback<Status>(
            [&](auto done) { target.key_exchange->fetch(peer.address, ids, into, done); });
    }
    return {};
}

// Drops or refuses a CA that the running agents do not trust. A new cluster's only machine can adopt any CA.
Status check_snapshot_ca(const State& current, State& saved) {
    const auto ca = current.cluster_ca.get(""), saved_ca = saved.cluster_ca.get("");
    if (!ca || !saved_ca || descends_from(*ca, saved_ca->authorities(0).fingerprint()) ||
        descends_from(*saved_ca, ca->authorities(0).fingerprint()))
        return {};
    size_t enrolled = 0;  // under the current CA
    current.machines.each([&](std::string_view id, const RowPtr<Machines>& machine) {
        const auto known = saved.machines.get(id);
        if (!known || known->token_id() != machine->token_id()) ++enrolled;
    });
    if (current.cluster_id == saved.cluster_id) {
        // The snapshot's CA was rotated out long ago, or replaced in a forced restore.
        if (enrolled > 1 || ca->authorities_size() > 1) saved.cluster_ca.remove("");
        return {};
    }
    if (enrolled <= 1) return {};
    return make_error(
        Code::InvalidArgument,
        "the snapshot has another cluster's CA, which would lock out the {} machines of this cluster. "
        "Nothing was restored. If this cluster is new, remove all machines but one server with "
        "`drover cluster machine remove`, restore, and set them up again afterwards",
        enrolled);
}

// Removes the machines and nodes that a restore has brought back. From Feature::RestoreProtocol on, the FSM
// does it.
Status repeat_removals(const RestoreTarget& target, const State& before, const State& saved) {
    if (before.cluster_id != saved.cluster_id || before.index < saved.index) return {};
    cmd::Command command;
    saved.machines.each([&](std::string_view id, const RowPtr<Machines>& machine) {
        if (!before.machines.get(id)) command.mutable_node_remove()->add_node_ids(machine->id());
    });
    if (!command.has_node_remove()) return {};
    DROVER_CHECK(await_callback<Result<uint64_t>>(
        [&](auto done) { target.replica.propose(std::move(command), done, target.term); }));
    return {};
}

// Returns the records to append to a snapshot so that restoring it locks no running agent out: the enrolled
// machines, and the CA unless the snapshot has a newer or unrelated one. Also puts that CA into `saved`.
std::vector<std::string> carry_over_enrollment(const State& current, State& saved) {
    std::vector<std::string> records;
    cmd::SnapshotRecord record;
    const auto ca = current.cluster_ca.get(""), saved_ca = saved.cluster_ca.get("");
    if (ca && (!saved_ca || descends_from(*ca, saved_ca->authorities(0).fingerprint()))) {
        if (const auto key = current.root_keys.get(ca->root_key_id());
            key && !saved.root_keys.get(key->key_id())) {
            *record.mutable_root_key() = *key;
            record.mutable_root_key()->set_state(saved.active_root_key() ? "inactive" : "active");
            saved.root_keys.put(std::make_shared<const model::RootKeyMeta>(record.root_key()));
            records.push_back(record.SerializeAsString());
        }
        saved.cluster_ca.put(ca);
        *record.mutable_cluster_ca() = *ca;
        records.push_back(record.SerializeAsString());
    }
    current.machines.each([&](std::string_view, const RowPtr<Machines>& machine) {
        *record.mutable_machine() = *machine;
        records.push_back(record.SerializeAsString());
    });
    return records;
}

struct RestorePlan {
    std::vector<std::string> key_ids;  // the root keys that were found
    std::vector<std::string> extra_records;
    State saved;  // with the run number to restore
};

// Checks that the snapshot can be restored, without changing the cluster. Collects its root keys in `keys`.
Result<RestorePlan> check_restorable(const RestoreTarget& target, int fd,
                                     const cluster::RestoreRequest& request, Keyring& keys) {
    StateReader reader;
    cmd::KeyBundle bundle;
    DROVER_TRY(const auto meta, read_archive(fd, "the snapshot", reader, &bundle));
    auto saved = reader.take();
    if (const auto ca = saved.cluster_ca.get(""); ca && ca->authorities().empty())
        return Error(Code::InvalidArgument, "the snapshot is damaged: its cluster CA has no certificate");
    DROVER_CHECK(target.await_feature_level(state::feature_level(saved)));
    // New servers may be about to raise their level. Among older servers, the restore works without the
    // protocol.
    if (!saved.on_hold() && saved.cluster_id != target.replica.store.snapshot()->cluster_id)
        (void)target.await_feature_level(level_of(Feature::RestoreProtocol));
    const bool has_keys = !bundle.wrapped_key().empty();
    if (has_keys && !request.data_key().empty()) {
        DROVER_TRY(const auto data_key, crypto::Key::from(request.data_key()));
        DROVER_CHECK(decrypt_key_bundle(bundle, data_key, keys));
    }
    if (const auto ca = saved.cluster_ca.get(""); ca && request.force()) {
        // If the snapshot's CA is lost with its root key, keep the current one.
        DROVER_CHECK(gather_root_keys(target, {ca->root_key_id()}, keys));
        if (!keys.has(ca->root_key_id())) saved.cluster_ca.remove("");
    }
    DROVER_CHECK(check_snapshot_ca(*target.replica.store.snapshot(), saved));
    auto extra_records = carry_over_enrollment(*target.replica.store.snapshot(), saved);
    auto ids = root_key_ids(saved);
    DROVER_CHECK(gather_root_keys(target, ids, keys));
    if (const auto checked = check_root_keys(saved, keys); !checked) {
        const auto& problem = checked.error().message();
        const auto ca = saved.cluster_ca.get("");
        if (!request.force())
            return make_error(
                Code::InvalidArgument,
                "{}. Nothing was restored. {}, or give up those variables with -force{}", problem,
                has_keys ? "Decrypt the snapshot's keys with " + describe_wrapping(bundle.wrapped_key())
                         : "Copy the key files into <data_dir>/server/keystore on any running server (and "
                           "restart it if Vault encrypts them)",
                ca && !keys.has(ca->root_key_id())
                    ? ". That also gives up the CA, so every client must repeat `drover cluster join`"
                    : "");
        log::warn("server.backup", "restoring a snapshot by force", {{"error", problem}});
    }
    std::erase_if(ids, [&](const std::string& id) { return !keys.has(id); });
    saved.last_run_number = last_run_number_to_restore(*target.replica.store.snapshot(), saved,
                                                       target.replica.runtime.unix_now() - meta.created());
    return RestorePlan{std::move(ids), std::move(extra_records), std::move(saved)};
}

Result<uint64_t> replicate_snapshot(Replica& replica, int fd, const RestorePlan& plan, uint64_t term,
                                    uint64_t min_index, const std::string& request_id) {
    if (::lseek(fd, 0, SEEK_SET) != 0) return Error::from_errno("read the snapshot again");
    const auto id = replica.runtime.new_uuid();
    uint64_t before = 0;
    size_t bytes = 0;
    const auto propose = [&](cmd::Command command) {
        return await_callback<Result<uint64_t>>(
            [&](auto done) { replica.propose(std::move(command), done, term); });
    };
    const auto step = [&](cmd::Restore::Step kind) {
        cmd::Command command;
        command.mutable_restore()->set_id(id);
        command.mutable_restore()->set_step(kind);
        command.mutable_restore()->set_before(before);
        return command;
    };
    DROVER_CHECK(propose(step(cmd::Restore::BEGIN)));
    auto next = step(cmd::Restore::RECORDS);
    const auto flush = [&]() -> Status {
        const auto count = next.restore().records_size();
        if (count == 0) return {};
        DROVER_CHECK(propose(std::move(next)));
        before += static_cast<uint64_t>(count);
        bytes = 0;
        next = step(cmd::Restore::RECORDS);
        return {};
    };
    const auto add = [&](std::string_view record) -> Status {
        next.mutable_restore()->add_records(std::string(record));
        bytes += record.size();
        return bytes < kRestoreEntryBytes ? Status() : flush();
    };
    bool is_head = true;
    const auto add_saved = [&](std::string_view record) -> Status {
        cmd::SnapshotRecord first;
        if (!std::exchange(is_head, false) || !first.ParseFromString(std::string(record)) ||
            !first.has_head())
            return add(record);
        first.mutable_head()->set_last_run_number(plan.saved.last_run_number);
        return add(first.SerializeAsString());
    };
    DROVER_TRY(const auto meta, read_archive(fd, "the snapshot", add_saved));
    for (const auto& record : plan.extra_records) DROVER_CHECK(add(record));
    DROVER_CHECK(flush());
    auto last = step(cmd::Restore::END);
    last.set_request_id(request_id);
    last.mutable_restore()->set_min_index(min_index);
    DROVER_TRY(const auto index, propose(std::move(last)));
    log::info("server.backup", "restored a snapshot", {{"saved_at_index", meta.index()}, {"index", index}});
    return index;
}

}  // namespace

Result<ArchiveInfo> save_snapshot(const Replica& replica, Keyring& keyring, const State& state, int fd,
                                  const std::optional<DataKey>& data_key) {
    cmd::BackupMeta meta;
    meta.set_index(state.index);
    meta.set_term(replica.log().standing().term);
    meta.set_created(replica.runtime.unix_now());
    cmd::KeyBundle bundle;
    if (data_key) {
        DROVER_TRY(bundle,
                   encrypt_key_bundle(state, keyring, *data_key).context("read this server's keystore"));
    }
    return write_archive(
        fd, std::move(meta), [&](const raft::RecordSink& sink) { return write_state(state, sink); },
        data_key ? &bundle : nullptr);
}

Result<uint64_t> restore_snapshot(const RestoreTarget& target, int fd,
                                  const cluster::RestoreRequest& request) {
    DROVER_TRY(const auto keys, Keyring::open(""));
    DROVER_TRY(const auto plan, check_restorable(target, fd, request, *keys));
    const auto& ids = plan.key_ids;
    for (const auto& id : ids) {
        DROVER_CHECK(target.keyring.copy_from(*keys, id));
        if (!target.key_exchange) continue;
        DROVER_CHECK(await_callback<Status>(
            [&](auto done) { target.key_exchange->distribute(id, KeyExchange::Quorum::Majority, done); }));
    }
    // A state that was imported from Nomad waits for its nodes by its hold.
    const auto before = target.replica.store.snapshot();
    const bool reconciles = has(*before, Feature::RestoreProtocol) && !plan.saved.on_hold();
    const uint64_t min_index = reconciles ? restore_min_index(target.replica.runtime.unix_now()) : 0;
    DROVER_TRY(const auto index, replicate_snapshot(target.replica, fd, plan, target.term, min_index,
                                                    request.write().request_id()));
    // Store the root keys again. The old state stayed live while the snapshot was replicated, and may have
    // removed one of them.
    const auto restored = target.replica.store.snapshot();
    for (const auto& id : ids)
        if (restored->root_keys.find(id)) DROVER_CHECK(target.keyring.copy_from(*keys, id));
    if (!reconciles) DROVER_CHECK(repeat_removals(target, *before, plan.saved));
    return index;
}

Result<cluster::RestorePreview> preview_snapshot(const RestoreTarget& target, int fd,
                                                 const cluster::RestoreRequest& request) {
    DROVER_CHECK(target.await_feature_level(level_of(Feature::RestoreProtocol)).context("preview a restore"));
    DROVER_TRY(const auto keys, Keyring::open(""));
    DROVER_TRY(const auto plan, check_restorable(target, fd, request, *keys));
    auto missing_keys = root_key_ids(plan.saved);
    std::erase_if(missing_keys, [&](const std::string& id) { return keys->has(id); });
    return preview_effects(*target.replica.store.snapshot(), plan.saved, target.replica.runtime.unix_now(),
                           missing_keys);
}

}  // namespace drover::server
