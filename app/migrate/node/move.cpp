// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/move.h"

#include <sys/sysinfo.h>
#include <unistd.h>

#include <filesystem>

#include "agent/common/client_config.h"
#include "agent/common/failpoint.h"
#include "agent/common/identity.h"
#include "agent/host/record.h"
#include "agent/integrations/common/secret_store.h"
#include "agent/storage/csi/mounts.h"
#include "agent/storage/volumes/volume_plugins.h"
#include "agent/store/store.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/uuid.h"
#include "migrate/node/bolt.h"
#include "migrate/node/journal.h"
#include "migrate/node/settings.h"
#include "migrate/node/task_starts.h"
#include "model/migration_hold.h"
#include "model/volumes.h"

namespace drover::migrate {
namespace {

Error cannot_adopt(const std::vector<std::string>& reasons) {
    return make_error(
        Code::FailedPrecondition,
        "this node cannot be adopted:\n  {}\nNothing was changed. With Nomad and its servers running, either "
        "resolve this or drain the node (nomad node drain -enable -self). A drained node can "
        "also join as a new one, with an empty data_dir.",
        join(reasons, "\n  "));
}

Result<std::string> find_nomad_state_dir(const std::string& given) {
    std::error_code error;
    for (const auto& dir : {given + "/client", given}) {
        if (std::filesystem::is_regular_file(dir + "/state.db", error))
            return std::filesystem::canonical(dir, error).string();
        if (error == std::errc::permission_denied) return Error::from_errno(dir, EACCES);
    }
    return make_error(Code::NotFound,
                      "{} has no client/state.db; expected a Nomad client's data_dir or state_dir", given);
}

// Never quotes the content, which may be the node's secret.
Result<std::string> read_id_file(const std::string& path) {
    DROVER_TRY(const auto text, read_file(path, 4096));
    if (!is_uuid(trim(text))) return make_error(Code::DataLoss, "{}: expected a UUID", path);
    return std::string(trim(text));
}

// Returns true if the directory already holds this conversion, and false if it is free for it.
Result<bool> is_already_moved(const std::string& state_dir, const std::string& nomad_db) {
    DROVER_TRY(const auto journal, read_journal(state_dir));
    DROVER_TRY(const auto names, list_client_state(state_dir));
    if (!names.empty() && (!journal || journal->nomad_db != nomad_db))
        return make_error(Code::FailedPrecondition, "{} is in use (it has {}); give drover an empty data_dir",
                          state_dir, names.front());
    if (journal && journal->phase == Journal::Phase::Returning)
        return Error(Code::FailedPrecondition, "`drover migrate back` has not finished; run it again");
    if (!journal || journal->phase != Journal::Phase::Moved) return false;
    DROVER_CHECK(check_nomad_unchanged(*journal));
    return true;
}

bool predates_boot(const std::string& path) {
    struct stat file {};
    struct sysinfo system {};
    return ::stat(path.c_str(), &file) == 0 && ::sysinfo(&system) == 0 &&
           file.st_mtime < unix_now() / kSecond - system.uptime;
}

Result<std::vector<ConvertedAlloc>> convert_all(const NodeContext& node, NodeMove& summary) {
    std::vector<ConvertedAlloc> all;
    std::vector<std::string> reasons;
    for (const auto& from : node.nomad.allocs) {
        const auto name =
            fmt::format("allocation {} of job {:?}: ", short_id(from.alloc.id()), from.alloc.job_id());
        auto converted = convert_alloc(node, from);
        if (!converted) {
            reasons.push_back(name + converted.error().message());
            continue;
        }
        for (const auto& warning : converted->warnings) summary.warnings.push_back(name + warning);
        summary.allocs += from.ended() ? 0 : 1;
        for (const auto& [task, stored] : from.tasks) summary.tasks += stored.running() ? 1 : 0;
        all.push_back(std::move(*converted));
    }
    if (!reasons.empty()) return cannot_adopt(reasons);
    return all;
}

std::set<std::string> finished_tasks(const std::vector<ConvertedAlloc>& allocs) {
    std::set<std::string> finished;
    for (const auto& one : allocs)
        for (const auto& [name, task] : one.tasks)
            if (task.phase() == client::DEAD) finished.insert(join_path(one.alloc.id(), name));
    return finished;
}

// Returns the directories whose owner and mode the agent sets when it starts a task.
Journal::Directories save_permissions(const NodeContext& node) {
    Journal::Directories saved;
    const auto root = Directory::open(node.config.client().alloc_dir() + "/");
    if (!root) return saved;
    const auto save = [&](const std::string& base, std::initializer_list<const char*> names) {
        for (const char* name : names)
            if (const auto dir = root->subdir(base + name))
                saved[base + name] = {dir->self().mode & 07777, dir->self().owner};
    };
    for (const auto& from : node.nomad.allocs) {
        save(from.alloc.id(), {"", "/alloc", "/alloc/data", "/alloc/logs", "/alloc/tmp"});
        for (const auto& [task, stored] : from.tasks)
            save(join_path(from.alloc.id(), task), {"", "/local", "/private", "/secrets", "/tmp"});
    }
    return saved;
}

Status write_node_files(const NodeContext& node, const agent::Identity& identity) {
    const auto& dir = node.config.client().state_dir();
    DROVER_CHECK(write_file_durable(dir + "/client-id", identity.node_id));
    DROVER_CHECK(write_file_durable(dir + "/secret-id", identity.secret_id));
    // With the node's ID in this place, only servers that know the node accept it.
    DROVER_CHECK(agent::save_cluster_id(dir, identity.node_id));
    DROVER_CHECK(write_file_durable(join_path(dir, model::kMigrationHoldFile), ""));
    if (const auto& meta = node.nomad.meta; meta.is_object())
        DROVER_CHECK(write_file_durable(dir + "/node_meta.json", dump_json(meta)));
    for (auto volume : node.nomad.host_volumes) {
        if (volume.plugin_id().empty() || volume.plugin_id() == model::kMkdirPlugin) continue;
        const auto& pool = node.config.client().node_pool();
        volume.set_node_pool(pool.empty() ? "default" : pool);
        DROVER_CHECK(agent::write_volume_record(dir, volume));
    }
    return {};
}

Status write_credentials(const std::string& state_dir, const std::vector<ConvertedAlloc>& allocs) {
    agent::SecretStore store(state_dir, "tokens");
    for (const auto& one : allocs)
        for (const auto& task : one.secrets)
            store.change({one.alloc.id(), task.first}, [&](auto& record) { record.MergeFrom(task.second); });
    // The store only logs a failed write.
    if (agent::SecretStore(state_dir, "tokens").all().size() == store.all().size()) return {};
    return make_error(Code::Internal, "cannot store the tasks' credentials in {}/tokens", state_dir);
}

Status write_allocs(const NodeContext& node, const std::vector<ConvertedAlloc>& allocs) {
    const auto& dir = node.config.client().state_dir();
    const agent::AllocNetworks networks(node.config.client(), node.boot_id);
    DROVER_TRY(const auto store, agent::Store::open(dir + "/state.db", agent::Durability::Power));
    for (const auto& one : allocs) {
        store->put_alloc(one.record, one.alloc);
        for (const auto& [name, task] : one.tasks) store->put_task(one.alloc.id(), name, task);
        if (one.network) DROVER_CHECK(networks.adopt(one.alloc, *one.network));
        for (const auto& mount : one.mounts) DROVER_CHECK(agent::write_csi_record(dir, mount));
        for (const auto& [link, target] : one.links) {
            const std::string parent = std::filesystem::path(link).parent_path();
            DROVER_CHECK(make_dirs(parent));
            if (::symlink(target.c_str(), link.c_str()) != 0 && errno != EEXIST)
                return Error::from_errno(link);
            DROVER_CHECK(fsync_dir(parent));
        }
        agent::failpoint("migrate_step");
    }
    return store->flush(kMinute);
}

}  // namespace

Result<NodeMove> move_node(const agentconfig::AgentConfig& config,
                           const std::vector<agent::PluginBlock>& plugins, const std::string& nomad_dir,
                           bool dry_run) {
    const auto& state_dir = config.client().state_dir();
    DROVER_TRY(const auto nomad_state_dir, find_nomad_state_dir(nomad_dir));
    DROVER_CHECK(check_state_dir_apart(config, nomad_state_dir));
    const auto nomad_db = nomad_state_dir + "/state.db";
    UniqueFd nomad_lock;
    if (!dry_run) {
        DROVER_TRY(nomad_lock, lock_out_nomad(nomad_db));
    }
    agent::Identity identity;
    DROVER_TRY(identity.node_id, read_id_file(nomad_state_dir + "/client-id"));
    DROVER_TRY(identity.secret_id, read_id_file(nomad_state_dir + "/secret-id"));
    NodeMove summary;
    summary.node_id = identity.node_id;
    DROVER_TRY(summary.already_moved, is_already_moved(state_dir, nomad_db));
    if (summary.already_moved) return summary;

    DROVER_TRY(const auto bytes, read_file(nomad_db, kBoltBytesMax));
    const auto nomad = decode_nomad_client(bytes).context(nomad_db);
    if (!nomad) return cannot_adopt({nomad.error().message()});
    if (predates_boot(nomad_db) && !std::ranges::all_of(nomad->allocs, &NomadAlloc::ended))
        return cannot_adopt({"the machine has restarted since Nomad last ran, so its tasks are gone"});
    DROVER_TRY(const auto boot_id, agent::current_boot_id());
    const NodeContext node{config, *nomad, nomad_state_dir, boot_id, unix_now()};
    DROVER_CHECK(check_node_settings(node));
    DROVER_TRY(const auto allocs, convert_all(node, summary));
    check_task_starts(node, plugins, allocs, summary);
    if (dry_run) return summary;

    DROVER_CHECK(make_dirs(config.data_dir(), 0711));
    DROVER_CHECK(make_dirs(state_dir, 0700));
    DROVER_TRY(const auto lock, agent::lock_directory(state_dir));
    DROVER_TRY(summary.already_moved, is_already_moved(state_dir, nomad_db));  // again, under the lock
    if (summary.already_moved) return summary;
    Journal journal{.phase = Journal::Phase::Moving,
                    .nomad_db = nomad_db,
                    .alloc_dir = config.client().alloc_dir(),
                    .transaction = nomad->transaction,
                    .finished = finished_tasks(allocs),
                    .directories = save_permissions(node)};
    DROVER_CHECK(write_journal(state_dir, journal));
    DROVER_CHECK(clear_client_state(state_dir));
    DROVER_CHECK(write_node_files(node, identity));
    DROVER_CHECK(write_credentials(state_dir, allocs));
    DROVER_CHECK(write_allocs(node, allocs));
    journal.phase = Journal::Phase::Moved;
    DROVER_CHECK(write_journal(state_dir, journal));
    return summary;
}

}  // namespace drover::migrate
