// SPDX-License-Identifier: Apache-2.0
#include "agent/alloc/alloc_registry.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/alloc/alloc_spec.h"
#include "agent/alloc/diff.h"
#include "agent/alloc/docker_routing.h"
#include "agent/allocdir/user_pool.h"
#include "agent/common/client_config.h"
#include "agent/common/strand.h"
#include "agent/logs/logd_client.h"
#include "agent/services/node_services.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "model/csi.h"
#include "model/migration_hold.h"
#include "model/node_conditions.h"
#include "model/status.h"

namespace drover::agent {

AllocRegistry::AllocRegistry(const AllocRunner::Deps& deps, CollectRules rules, Report report)
    : deps_(deps),
      rules_(rules),
      report_(std::move(report)),
      retained_(std::make_shared<RetainedLogs>(deps.client.alloc_dir(), rules.batch_logs)) {}

AllocRegistry::~AllocRegistry() {
    detach_all();
}

std::shared_ptr<AllocRunner> AllocRegistry::make(std::shared_ptr<const model::Allocation> alloc) {
    AllocRunner::Callbacks callbacks;
    callbacks.changed = [this, id = alloc->id()](std::unique_ptr<model::Allocation> update) {
        changed(id, std::move(update));
    };
    callbacks.settled = [this](const std::string& id) { settled(id); };
    callbacks.destroyed = [this](const std::string& id) { destroyed(id); };
    return std::make_shared<AllocRunner>(deps_, std::move(alloc), std::move(callbacks));
}

// ---- from disk

void AllocRegistry::load(std::map<std::string, Store::StoredAlloc> stored) {
    Lock lock(mutex_);
    // trusted path: the state directory
    on_hold_ = path_exists(join_path(deps_.client.state_dir(), model::kMigrationHoldFile));
    load_kept();
    deps_.tasks.reaper->start([this](const std::string& id) { return verdict(id); });
    ignored_ = retained_->load();
    // An instance that no record knows was started by an agent whose state was lost; if the servers still
    // want its allocation it is asked for by that id, not started twice. The allocation itself may be known
    // again.
    orphans_ = find_instances(task_state_dir(deps_.client));
    for (const auto& [id, one] : stored)
        if (const auto found = orphans_.find(id); found != orphans_.end())
            std::erase_if(found->second, [&one](const auto& task) { return one.tasks.contains(task.first); });
    for (const auto& [id, one] : stored)  // before any task takes one
        for (const auto& [name, task] : one.tasks)
            if (task->dynamic_user() != 0) deps_.tasks.users.hold(task->dynamic_user());
    // Keeps the services from before the agent restart registered until each allocation holds them itself.
    const auto services = deps_.services.hold();
    for (auto& [id, one] : stored) {
        auto alloc = std::make_shared<model::Allocation>(one.alloc->alloc());
        Entry entry;
        entry.index = alloc->alloc_modify_index();
        entry.stopping = model::server_terminal(*alloc);
        entry.terminal = one.alloc->terminal_at_ns() != 0;
        entry.terminal_at_ns = one.alloc->terminal_at_ns();
        entry.terminal_mono_ns = mono_now() - std::max<int64_t>(0, unix_now() - entry.terminal_at_ns);
        if (entry.terminal && one.alloc->acknowledged()) ended_.emplace(entry.terminal_at_ns, id);
        entry.mounts_for_others = model::runs_csi_node_plugin(alloc->job(), alloc->task_group());
        if (!entry.terminal) gate_.add_started(*alloc);
        entry.sticky = may_hand_over_disk(*alloc);
        entry.batch = model::runs_to_completion(alloc->job().type());
        entry.namespace_name = alloc->namespace_();
        entry.addresses = model::port_addresses(*alloc);
        entry.runner = make(std::move(alloc));
        AllocRunner::Orphans orphans;
        if (auto found = orphans_.extract(id)) orphans = std::move(found.mapped());
        run_on(entry.runner->strand(),
               [runner = entry.runner, one = std::move(one), orphans = std::move(orphans),
                services]() mutable { runner->begin_loaded(std::move(one), std::move(orphans)); });
        entries_[id] = std::move(entry);
    }
    if (!entries_.empty()) log::info("client", "restored allocations", {{"count", entries_.size()}});
}

void AllocRegistry::end_hold() {
    const Lock lock(mutex_);
    if (closing_ || !std::exchange(on_hold_, false)) return;
    // trusted path: the state directory
    if (auto removed = remove_tree(join_path(deps_.client.state_dir(), model::kMigrationHoldFile)); !removed)
        log::warn("client", "cannot record the end of the migration hold",
                  {{"error", removed.error().message()}});
    if (contacted_) destroy_unlisted();
}

// ---- the servers' list

bool AllocRegistry::has_unfinished() const {
    Lock lock(mutex_);
    return (!contacted_ && !orphans_.empty()) ||
           std::any_of(entries_.begin(), entries_.end(),
                       [](const auto& entry) { return !entry.second.terminal; });
}

std::vector<std::string> AllocRegistry::wanted(const std::map<std::string, uint64_t>& list) const {
    Lock lock(mutex_);
    std::map<std::string, uint64_t> running;
    for (const auto& [id, entry] : entries_) {
        // The last agent may have reported an end that it could not store, which changes no index.
        if (!contacted_ && !entry.terminal) continue;
        if (!accepts_lower_indexes_ || !list.contains(id) || list.at(id) >= entry.index)
            running[id] = entry.index;
    }
    return diff_allocs(list, running, ignored_).fetch;
}

void AllocRegistry::apply(const std::map<std::string, uint64_t>& list,
                          std::vector<model::Allocation> allocs) {
    Lock lock(mutex_);
    if (closing_) return;
    list_ = list;
    stop_kept();
    if (!on_hold_) gate_.mark_unlisted(list);
    const auto update =
        std::exchange(accepts_lower_indexes_, false) ? &AllocRunner::force_update : &AllocRunner::update;
    std::erase_if(ignored_, [&list](const auto& entry) { return !list.contains(entry.first); });
    // One that replaces another finds it here.
    std::ranges::sort(allocs, {}, [](const auto& alloc) { return alloc.create_index(); });
    for (auto& alloc : allocs) {
        const auto listed = list.find(alloc.id());
        const uint64_t index = listed != list.end() ? std::max(listed->second, alloc.alloc_modify_index())
                                                    : alloc.alloc_modify_index();
        const auto found = entries_.find(alloc.id());
        if (found == entries_.end()) {
            if (!shutting_down_) add(std::move(alloc), index);
            continue;
        }
        found->second.index = index;
        found->second.stopping = model::server_terminal(alloc);
        if (found->second.stopping) gate_.mark_stopping(alloc.id(), is_urgent_stop(alloc));
        auto shared = std::make_shared<const model::Allocation>(std::move(alloc));
        run_on(found->second.runner->strand(),
               [runner = found->second.runner, shared, update] { (*runner.*update)(shared); });
    }
    if (!on_hold_) destroy_unlisted();
    advance_gate();
    if (contacted_) return;
    contacted_ = true;
    for (auto& [id, entry] : entries_) {
        run_on(entry.runner->strand(), [runner = entry.runner] { runner->server_contact(); });
    }
    for (const auto& [id, tasks] : orphans_) {
        if (list.contains(id)) continue;
        for (const auto& [task, task_id] : tasks) {
            log::warn("client", "found a task directory of an unknown allocation", {{"task_id", task_id}});
        }
    }
    // Of allocations that ended before the state was lost: their files may still be worth a look by a person.
    // trusted path: configured
    for (const auto& name : list_dir(deps_.client.alloc_dir()).value_or(std::vector<std::string>()))
        if (is_uuid(name) && !entries_.contains(name) && !orphans_.contains(name))
            log::warn("client",
                      "keeping the files of an unknown allocation; remove them if they are not needed",
                      {{"dir", join_path(deps_.client.alloc_dir(), name)}});
}

// With the mutex held.
void AllocRegistry::add(model::Allocation alloc, uint64_t index) {
    const std::string id = alloc.id();
    // What was stopped while our state was lost may run still, also when the servers took it for lost with
    // this node: it is adopted, and then ended.
    const bool ended = model::client_terminal(alloc) && alloc.client_status() != model::kAllocClientLost;
    const bool may_run = orphans_.contains(id) && !ended;
    if (model::terminal(alloc) && !may_run &&
        !(gate_.has_predecessor(alloc) && !model::client_terminal(alloc))) {
        ignored_[id] = index;
        if (!model::client_terminal(alloc)) {
            // Stopped before this client ever had it (or after its state was lost): nothing runs, and the
            // servers wait for word of that.
            auto update = std::make_unique<model::Allocation>();
            update->set_id(id);
            update->set_client_status(std::string(model::kAllocClientComplete));
            update->set_client_description("All tasks have completed");
            *update->mutable_task_states() = alloc.task_states();
            for (auto& [name, state] : *update->mutable_task_states())
                state.set_state(std::string(model::kTaskStateDead));
            const auto has_started = [](const auto& task) { return task.second.started_at() != 0; };
            if (std::ranges::none_of(alloc.task_states(), has_started))
                update->set_node_fault(model::NODE_FAULT_NOT_STARTED);
            report_(std::move(update));
        }
        return;
    }
    ignored_.erase(id);
    retained_->drop(id);  // restored servers run it again
    Entry entry;
    entry.index = index;
    entry.stopping = model::server_terminal(alloc);
    StartGate::Ids dropped;
    for (const auto& [kept, seconds] : kept_) dropped.insert(kept);
    if (may_run) gate_.add_started(alloc);
    auto text = may_run ? std::string() : gate_.add(alloc, dropped);
    if (const auto found = orphans_.find(id); found != orphans_.end()) {
        entry.orphans = std::move(found->second);
        orphans_.erase(found);
    }
    entry.mounts_for_others = model::runs_csi_node_plugin(alloc.job(), alloc.task_group());
    entry.sticky = may_hand_over_disk(alloc);
    entry.batch = model::runs_to_completion(alloc.job().type());
    entry.namespace_name = alloc.namespace_();
    entry.addresses = model::port_addresses(alloc);
    route_docker_tasks(deps_.client, alloc);
    entry.runner = make(std::make_shared<const model::Allocation>(std::move(alloc)));
    if (!text.empty()) {
        entry.runner->set_handover_wait(HandoverWait::Predecessor);
        run_on(entry.runner->strand(),
               [runner = entry.runner, text = std::move(text)] { runner->report_wait(text); });
    } else {
        begin(entry.runner, entry.orphans);
    }
    entries_[id] = std::move(entry);
}

void AllocRegistry::begin(const std::shared_ptr<AllocRunner>& runner, AllocRunner::Orphans orphans) {
    runner->set_handover_wait(HandoverWait::None);
    run_on(runner->strand(), [runner, orphans = std::move(orphans)]() mutable {
        runner->server_contact();
        runner->begin_new(std::move(orphans));
    });
}

void AllocRegistry::acknowledged(const std::string& id, const std::string& client_status) {
    if (auto runner = find(id)) {
        run_on(runner->strand(), [runner, client_status] { runner->acknowledged(client_status); });
    }
}

void AllocRegistry::servers_silent(int64_t for_ns) {
    for (const auto& runner : all())
        run_on(runner->strand(), [runner, for_ns] { runner->servers_silent(for_ns); });
}

void AllocRegistry::driver_event(const sdk::TaskEvent& event) const {
    if (auto runner = find(event.alloc_id))
        run_on(runner->strand(), [runner, event] { runner->driver_event(event); });
}

void AllocRegistry::log_event(const LogEvent& event) {
    const auto parts = split(event.stream_id, '/');  // "<alloc id>/<task>/stdout"
    if (event.other_full || parts.size() != 3) return;
    const auto runner = find(parts[0]);
    if (!runner) return;
    run_on(runner->strand(), [runner, task = parts[1], which = parts[2], event] {
        if (event.no_room())
            return runner->log_disk_full(
                task, fmt::format("{} is blocked because the log disk is full: {}", which, event.message));
        sdk::TaskEvent other;
        other.task_name = task;
        other.message =
            event.full ? fmt::format("{} is {} because its log files cannot be written: {}", which,
                                     event.error_number == EROFS ? "discarded" : "blocked", event.message)
                       : fmt::format("{} has resumed: its log files can be written again", which);
        runner->driver_event(other);
    });
}

// ---- from the runners (on their strands)

void AllocRegistry::changed(const std::string& id, std::unique_ptr<model::Allocation> update) {
    bool ended = false;
    {
        Lock lock(mutex_);
        const auto found = entries_.find(id);
        if (found == entries_.end() || closing_) return;
        auto& entry = found->second;
        const bool terminal = entry.runner->terminal();
        ended = terminal && !entry.terminal;
        ended_.erase({entry.terminal_at_ns, id});
        entry.terminal = terminal;
        entry.collect = entry.collect && terminal;  // else an operator restarted it
        if (entry.terminal_at_ns == 0) entry.terminal_mono_ns = mono_now();
        entry.terminal_at_ns = entry.runner->terminal_at_ns();
    }
    report_(std::move(update));
    if (ended) release(id);
}

void AllocRegistry::settled(const std::string& id) {
    {
        Lock lock(mutex_);
        const auto found = entries_.find(id);
        if (found == entries_.end() || !found->second.terminal || found->second.destroying) return;
        ended_.emplace(found->second.terminal_at_ns, id);
        if (found->second.collect) destroy(found->second);
    }
    collect_above(static_cast<size_t>(std::max(rules_.allocs_max, 0)));
}

void AllocRegistry::destroyed(const std::string& id) {
    {
        Lock lock(mutex_);
        const auto found = entries_.find(id);
        if (found == entries_.end()) return;
        // The servers may go on listing it for a while.
        if (const auto listed = list_.find(id); listed != list_.end())
            ignored_[id] = std::max(listed->second, found->second.index);
        ended_.erase({found->second.terminal_at_ns, id});
        if (found->second.destroying) --destroying_;
        if (!retains_logs(found->second)) retained_->drop(id);
        sweep_soon();
        entries_.erase(found);
    }
    release(id);
    if (relieving_.exchange(false)) run_on(deps_.removal_pool, [this] { collect_by_rules(); });
}

void AllocRegistry::release(const std::string& id) {
    const Lock lock(mutex_);
    gate_.remove(id);
    advance_gate();
}

void AllocRegistry::advance_gate() {
    const auto decisions = gate_.advance();
    for (const auto& id : decisions.start)
        if (const auto found = entries_.find(id); found != entries_.end())
            begin(found->second.runner, std::move(found->second.orphans));
    for (const auto& id : decisions.hurry)
        if (const auto found = entries_.find(id); found != entries_.end())
            run_on(found->second.runner->strand(), [runner = found->second.runner] { runner->hurry(); });
}

// ---- reading

// ServerLink's first list is the leader's, and it never applies an older one. After a restore, the last list
// is outdated until the servers have the node's inventory.
TaskReaper::Verdict AllocRegistry::verdict(const std::string& id) const {
    using Verdict = TaskReaper::Verdict;
    const Lock lock(mutex_);
    if (!contacted_ || accepts_lower_indexes_ || on_hold_ || closing_) return Verdict::Unknown;
    if (const auto found = entries_.find(id); found != entries_.end())
        return found->second.terminal ? Verdict::Ended : Verdict::Running;
    if (!list_.contains(id)) return Verdict::Unlisted;
    return ignored_.contains(id) ? Verdict::Ended : Verdict::Unknown;
}

std::set<std::string> AllocRegistry::addresses() const {
    const Lock lock(mutex_);
    std::set<std::string> addresses;
    for (const auto& [id, entry] : entries_)
        if (!entry.terminal) addresses.insert(entry.addresses.begin(), entry.addresses.end());
    return addresses;
}

std::shared_ptr<AllocRunner> AllocRegistry::find(const std::string& id) const {
    Lock lock(mutex_);
    const auto found = entries_.find(id);
    return found == entries_.end() ? nullptr : found->second.runner;
}

std::vector<std::shared_ptr<AllocRunner>> AllocRegistry::all() const {
    Lock lock(mutex_);
    std::vector<std::shared_ptr<AllocRunner>> runners;
    for (const auto& [id, entry] : entries_) runners.push_back(entry.runner);
    return runners;
}

}  // namespace drover::agent
