// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/journal.h"

#include <fcntl.h>
#include <sys/file.h>

#include <filesystem>

#include "agent/allocdir/mounts.h"
#include "agent/common/client_config.h"
#include "agent/common/failpoint.h"
#include "base/files.h"
#include "base/json.h"
#include "migrate/node/bolt.h"
#include "model/migration_hold.h"

namespace drover::migrate {
namespace {

constexpr std::string_view kJournalFile = "migration.json";
constexpr std::array<std::string_view, 4> kPhaseNames = {"moving", "moved", "returning", "returned"};

}  // namespace

Result<std::optional<Journal>> read_journal(const std::string& state_dir) {
    const auto path = join_path(state_dir, kJournalFile);
    if (!path_exists(path)) return std::optional<Journal>();
    DROVER_TRY(const auto text, read_file(path));
    try {
        const auto json = parse_json_or_throw(text);
        const auto name = json.at("phase").get<std::string>();
        const auto phase = std::ranges::find(kPhaseNames, name);
        if (phase == kPhaseNames.end())
            return make_error(Code::DataLoss, "{}: unknown phase {:?}", path, name);
        Journal journal;
        journal.phase = static_cast<Journal::Phase>(phase - kPhaseNames.begin());
        json.at("nomad_db").get_to(journal.nomad_db);
        json.at("alloc_dir").get_to(journal.alloc_dir);
        json.at("transaction").get_to(journal.transaction);
        json.at("finished").get_to(journal.finished);
        for (const auto& [dir, saved] : json.at("directories").items())
            journal.directories[dir] = {saved.at(0).get<mode_t>(),
                                        Owner{saved.at(1).get<uid_t>(), saved.at(2).get<gid_t>()}};
        return std::optional(std::move(journal));
    } catch (const nlohmann::json::exception& error) {
        return make_error(Code::DataLoss, "{}: {}", path, error.what());
    }
}

Status write_journal(const std::string& state_dir, const Journal& journal) {
    auto directories = nlohmann::json::object();
    for (const auto& [dir, saved] : journal.directories)
        directories[dir] = {saved.mode, saved.owner->uid, saved.owner->gid};
    const nlohmann::json json = {{"phase", kPhaseNames.at(static_cast<size_t>(journal.phase))},
                                 {"nomad_db", journal.nomad_db},
                                 {"alloc_dir", journal.alloc_dir},
                                 {"transaction", journal.transaction},
                                 {"finished", journal.finished},
                                 {"directories", directories}};
    const auto path = join_path(state_dir, kJournalFile);
    try {
        DROVER_CHECK(write_file_durable(path, dump_json_or_throw(json)));
    } catch (const nlohmann::json::exception& error) {
        return make_error(Code::InvalidArgument, "{}: {}", path, error.what());
    }
    agent::failpoint("migrate_step");
    return {};
}

Result<std::vector<std::string>> list_client_state(const std::string& state_dir) {
    if (!path_exists(state_dir)) return std::vector<std::string>();
    DROVER_TRY(auto names, list_dir(state_dir));
    std::erase_if(names, [](const std::string& name) {
        return name == "lock" || name == "lost+found" || name.starts_with(kJournalFile);
    });
    return names;
}

Status clear_client_state(const std::string& state_dir) {
    DROVER_TRY(const auto names, list_client_state(state_dir));
    for (const auto& name : names) {
        DROVER_CHECK(agent::unmount_below(join_path(state_dir, name)));
        DROVER_CHECK(remove_tree(join_path(state_dir, name)));
    }
    return fsync_dir(state_dir);
}

Result<UniqueFd> lock_out_nomad(const std::string& nomad_db) {
    UniqueFd file(::open(nomad_db.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (!file) return Error::from_errno("open " + nomad_db);
    if (::flock(file.get(), LOCK_SH | LOCK_NB) == 0) return file;
    if (errno != EWOULDBLOCK) return Error::from_errno("lock " + nomad_db);
    return make_error(Code::FailedPrecondition,
                      "a Nomad agent is still running (it has locked {}); stop it without stopping its tasks",
                      nomad_db);
}

Status check_nomad_unchanged(const Journal& journal) {
    DROVER_TRY(const auto bytes, read_file(journal.nomad_db, kBoltBytesMax));
    DROVER_TRY(const auto bolt, parse_bolt(bytes).context(journal.nomad_db));
    if (bolt.transaction == journal.transaction) return {};
    return Error(Code::FailedPrecondition,
                 "Nomad has run on this node since it moved, so drover's records of its tasks are stale; run "
                 "`drover migrate back`, and then `drover migrate node`");
}

Result<UniqueFd> admit_agent(const agentconfig::AgentConfig& config) {
    auto client = config.client();
    if (!client.enabled() || (config.data_dir().empty() && client.state_dir().empty())) return UniqueFd();
    agent::complete_directories(client, config.data_dir());
    const auto& state_dir = client.state_dir();
    const auto& alloc_dir = client.alloc_dir();
    DROVER_TRY(const auto journal, read_journal(state_dir));
    if (!journal) return UniqueFd();
    if (journal->phase == Journal::Phase::Returned)
        return make_error(
            Code::FailedPrecondition,
            "this node went back to Nomad; run `drover migrate node` to move it again, or drain "
            "it in Nomad and remove {} to start as a new node",
            state_dir);
    if (journal->phase != Journal::Phase::Moved)
        return make_error(Code::FailedPrecondition, "`drover migrate {}` has not finished; run it again",
                          journal->phase == Journal::Phase::Moving ? "node" : "back");
    if (!path_exists(journal->nomad_db)) return UniqueFd();
    DROVER_TRY(auto lock, lock_out_nomad(journal->nomad_db));
    if (!path_exists(join_path(state_dir, model::kMigrationHoldFile))) return lock;
    DROVER_CHECK(check_nomad_unchanged(*journal));
    if (std::error_code missing; alloc_dir != journal->alloc_dir &&
                                 !std::filesystem::equivalent(alloc_dir, journal->alloc_dir, missing))
        return make_error(Code::FailedPrecondition, "client.alloc_dir is {}, but the adopted tasks are in {}",
                          alloc_dir, journal->alloc_dir);
    return lock;
}

}  // namespace drover::migrate
