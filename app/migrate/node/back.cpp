// SPDX-License-Identifier: Apache-2.0
#include "migrate/node/back.h"

#include "adopt/process.h"
#include "agent/task/adopted.h"
#include "agent/task/task_spec.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "migrate/node/journal.h"
#include "migrate/node/teardown.h"
#include "model/migration_hold.h"
#include "model/status.h"

namespace drover::migrate {
namespace {

using AgentState = agent::Store::Contents;

bool may_have_finished(const model::Allocation& alloc, const std::string& name,
                       const client::TaskRecord& record) {
    if (record.phase() == client::DEAD) return record.state().started_at() != 0;
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    const auto* task = group ? model::find_task(*group, name) : nullptr;
    if (task && agent::make_task_spec(alloc, *group, *task, 0).restart.on_success) return false;
    // It may have exited since the agent stopped. Only Nomad's own executor would report that to Nomad.
    if (has_own_instance(record) || record.phase() == client::EXITED || record.phase() == client::LOST)
        return true;
    if (record.phase() != client::RUNNING || record.handle().version() != kAdoptedHandleVersion) return false;
    const auto adopted = parse_adopted_task(record.handle().driver_state());
    return adopted && adopted->container_id().empty() && !process_runs(adopted->executor());
}

// Nomad cannot learn that a task has finished under drover.
Status check_nothing_repeats(const Journal& journal, const AgentState& state) {
    std::vector<std::string> finished;
    for (const auto& [id, stored] : state.allocs) {
        for (const auto& [name, record] : stored.tasks) {
            if (journal.finished.contains(join_path(id, name)) ||
                !may_have_finished(stored.alloc->alloc(), name, *record))
                continue;
            finished.push_back(fmt::format("task {:?} of job {:?} (allocation {})", name,
                                           stored.alloc->alloc().job_id(), short_id(id)));
        }
    }
    if (finished.empty()) return {};
    return make_error(Code::FailedPrecondition,
                      "these tasks may have finished under drover, and Nomad would run them again:\n  {}\n"
                      "Nothing was changed. Pass -force to go back anyway. If they must not run again, stop "
                      "their jobs in Nomad before you start Nomad on this node.",
                      join(finished, "\n  "));
}

Status restore_permissions(const Journal& journal, const AgentState& state) {
    if (state.allocs.empty()) return {};
    DROVER_TRY(const auto root, Directory::open(journal.alloc_dir + "/"));
    auto directories = journal.directories;
    for (const auto& [id, stored] : state.allocs) {
        directories.try_emplace(id, Permissions{0755});  // an allocation that only drover has run
        for (const auto& [name, record] : stored.tasks) {
            // Any change to the directories of a task that drover has only watched is the task's own.
            if (record->phase() != client::RUNNING || !agent::is_adopted(*record)) continue;
            const auto task = join_path(id, name);
            directories.erase(task);
            auto below = directories.lower_bound(task + "/");
            while (below != directories.end() && below->first.starts_with(task + "/"))
                below = directories.erase(below);
        }
    }
    for (const auto& [path, permissions] : directories)
        if (const auto dir = root.subdir(path)) DROVER_CHECK(dir->self().set_permissions(permissions));
    return {};
}

Status begin_return(const std::string& state_dir, const ReturnOptions& options, const AgentState& state,
                    Journal& journal) {
    if (!path_exists(join_path(state_dir, model::kMigrationHoldFile)))
        return Error(Code::FailedPrecondition,
                     "the cluster has been released, so Nomad's state is out of date; start drover again");
    if (!options.force) DROVER_CHECK(check_nothing_repeats(journal, state));
    agent::Identity identity;
    DROVER_TRY(identity.node_id, read_file(state_dir + "/client-id"));
    DROVER_TRY(identity.secret_id, read_file(state_dir + "/secret-id"));
    DROVER_CHECK(options.announce(identity));
    journal.phase = Journal::Phase::Returning;
    return write_journal(state_dir, journal);
}

}  // namespace

Result<std::vector<std::string>> return_node(const agentconfig::AgentConfig& config,
                                             const ReturnOptions& options) {
    const auto& state_dir = config.client().state_dir();
    const auto read = [&]() -> Result<Journal> {
        DROVER_CHECK(list_client_state(state_dir));  // reports missing permissions
        DROVER_TRY(auto found, read_journal(state_dir));
        if (found) return std::move(*found);
        return make_error(
            Code::FailedPrecondition,
            "{} was not written by `drover migrate node`; pass the drover agent's configuration", state_dir);
    };
    DROVER_CHECK(read());  // locking creates a file, and this might be Nomad's directory
    DROVER_TRY(const auto lock, agent::lock_directory(state_dir).context("stop the drover agent first"));
    DROVER_TRY(auto journal, read());
    std::vector<std::string> stopped;
    if (journal.phase == Journal::Phase::Moved || journal.phase == Journal::Phase::Returning) {
        DROVER_TRY(const auto nomad_lock, lock_out_nomad(journal.nomad_db));
        DROVER_TRY(const auto state, agent::Store::read(state_dir + "/state.db"));
        if (journal.phase == Journal::Phase::Moved)
            DROVER_CHECK(begin_return(state_dir, options, state, journal));
        DROVER_TRY(stopped, stop_own_processes(config, options, state)
                                .context("do not start Nomad before this command succeeds"));
        DROVER_CHECK(restore_permissions(journal, state));
    }
    journal.phase = Journal::Phase::Returned;
    DROVER_CHECK(write_journal(state_dir, journal));
    DROVER_CHECK(clear_client_state(state_dir));
    return stopped;
}

}  // namespace drover::migrate
