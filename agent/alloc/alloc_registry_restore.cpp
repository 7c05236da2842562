// SPDX-License-Identifier: Apache-2.0
// The part of AllocRegistry that follows a restore of the servers' state. An allocation that the servers stop
// listing is normally destroyed. If a restore removed it, it is only stopped, and its directory is kept.
//
// Crash safety: all allocations are recorded as kept before the inventory is sent, and the servers give no
// usable list before they have that. Those that they then list are released.
#include <future>

#include "agent/alloc/alloc_registry.h"
#include "agent/storage/volumes/disk.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"
#include "proto/model/inventory.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kKeptAllocsFile = "kept-allocs";  // one "ID SECONDS_KEPT" per line
constexpr int64_t kKeptSecondsMax = 7 * 24 * 3600;
constexpr auto kRunnerResponseTimeout = std::chrono::seconds(5);

model::HeldAllocation describe_held(model::Allocation alloc, const std::string& alloc_root) {
    model::HeldAllocation held;
    held.set_job_modify_index(alloc.job().job_modify_index());
    held.set_job_submit_time(alloc.job().submit_time());
    if (has_sticky_disk(alloc)) {
        std::vector<std::string> tasks;
        for (const auto& [name, state] : alloc.task_states()) tasks.push_back(name);
        const auto dir = Directory::open(join_path(alloc_root, alloc.id()));
        held.set_sticky_data(!model::client_terminal(alloc) ||
                             (dir && disk_has_data(*dir, disk_parts(tasks))));
    }
    alloc.clear_handover();
    alloc.clear_previous_disk();
    *held.mutable_alloc() = std::move(alloc);
    return held;
}

}  // namespace

void AllocRegistry::load_kept() {
    // trusted path: the state directory
    const auto text = read_file(join_path(deps_.client.state_dir(), kKeptAllocsFile));
    has_kept_ = text.has_value();
    for (const auto& line : split(text.value_or(""), '\n'))
        if (const auto parts = split(line, ' '); parts.size() == 2)
            kept_[parts[0]] = parse_int(parts[1]).value_or(0);
    kept_aged_at_ns_ = mono_now();
}

void AllocRegistry::save_kept() const {
    std::string text;
    for (const auto& [id, seconds] : kept_) text += fmt::format("{} {}\n", id, seconds);
    const auto path = join_path(deps_.client.state_dir(), kKeptAllocsFile);
    // trusted path: the state directory
    const auto saved = text.empty() ? remove_tree(path) : write_file_durable(path, text);
    if (!saved)
        log::warn("client", "cannot record which allocations to keep after a restore",
                  {{"error", saved.error().message()}});
}

void AllocRegistry::keep_all() {
    const Lock lock(mutex_);
    has_kept_ = true;
    accepts_lower_indexes_ = true;
    ignored_.clear();
    for (const auto& [id, entry] : entries_) kept_.try_emplace(id, 0);
    save_kept();
    if (const auto held = retained_->hold(); !held)
        log::warn("client", "cannot record which logs to keep after a restore",
                  {{"error", held.error().message()}});
}

uint64_t AllocRegistry::highest_index() const {
    const Lock lock(mutex_);
    uint64_t highest = 0;
    // Kept allocations, and those of a node on hold, can be from other servers.
    for (const auto& [id, entry] : entries_)
        if (!on_hold_ && !kept_.contains(id)) highest = std::max(highest, entry.index);
    return highest;
}

// Ages are counted on the monotonic clock, so that a wrong wall clock deletes nothing.
void AllocRegistry::stop_kept() {
    const int64_t elapsed_ns = mono_now() - kept_aged_at_ns_;
    const bool aged = elapsed_ns >= kHour;
    if (aged) {
        kept_aged_at_ns_ += elapsed_ns;
        for (auto& [id, seconds] : kept_) seconds += kHour / kSecond;
    }
    const size_t released = std::erase_if(kept_, [this](const auto& kept) {
        return list_.contains(kept.first) || !entries_.contains(kept.first) || kept.second > kKeptSecondsMax;
    });
    if (released > 0 || (aged && !kept_.empty())) save_kept();
    for (const auto& [id, seconds] : kept_) {
        auto& entry = entries_.at(id);
        if (entry.terminal || std::exchange(entry.stopping, true)) continue;
        gate_.mark_stopping(id, false);
        log::info("client", "stopping an allocation that is not in the restored state; its files are kept",
                  {{"alloc_id", id}});
        run_on(entry.runner->strand(), [runner = entry.runner] {
            const auto stopped = std::make_shared<model::Allocation>(*runner->alloc());
            stopped->set_desired_status(std::string(model::kAllocDesiredStop));
            runner->allow_abandon();  // all new allocations wait for this one
            runner->force_update(stopped);
        });
    }
}

Status AllocRegistry::describe(Scope scope, model::NodeInventory& out) const {
    std::vector<std::future<model::Allocation>> pending;
    {
        const Lock lock(mutex_);
        for (const auto& [id, entry] : entries_) {
            if (scope == Scope::Kept && !kept_.contains(id)) continue;
            const auto promise = std::make_shared<std::promise<model::Allocation>>();
            pending.push_back(promise->get_future());
            run_on(entry.runner->strand(),
                   [runner = entry.runner, promise] { promise->set_value(runner->current()); });
        }
        // These tasks have outlived their records. The ID alone tells the servers that they may still run.
        auto orphaned = deps_.tasks.reaper->orphaned_allocs();
        for (const auto& [id, tasks] : orphans_) orphaned.insert(id);
        for (const auto& id : orphaned)
            if (scope == Scope::All && !entries_.contains(id)) out.add_allocs()->mutable_alloc()->set_id(id);
    }
    for (auto& one : pending) {
        if (one.wait_for(kRunnerResponseTimeout) != std::future_status::ready)
            return Error(Code::DeadlineExceeded, "an allocation did not report its status");
        auto& held = *out.add_allocs() = describe_held(one.get(), deps_.client.alloc_dir());
        if (scope == Scope::Kept) held.mutable_alloc()->clear_job();  // the servers compare it only once
    }
    return {};
}

}  // namespace drover::agent
