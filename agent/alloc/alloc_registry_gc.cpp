// SPDX-License-Identifier: Apache-2.0
// The part of AllocRegistry that garbage-collects finished allocations, and retains the logs of batch ones.
//
// Crash safety: the logs are retained before the allocation's directory is removed.
#include <boost/asio/thread_pool.hpp>

#include "agent/alloc/alloc_registry.h"
#include "agent/common/disk_usage.h"
#include "base/clock.h"
#include "base/disk_space.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr int64_t kKeepDiskNsMax = 24 * kHour;  // for a replacement that never starts

void sweep_retained(RetainedLogs& logs) {
    if (const auto swept = logs.sweep(); !swept)
        log::warn("client", "cannot remove the logs of an allocation", {{"error", swept.error().message()}});
}

}  // namespace

CollectRules collect_rules(const agentconfig::Client& client) {
    return {static_cast<int32_t>(client.gc_max_allocs()),
            client.gc_disk_usage_threshold(),
            client.gc_inode_usage_threshold(),
            {.age_ns = client.gc_batch_logs_max_age(),
             .bytes = static_cast<uint64_t>(client.gc_batch_logs_max_mb()) << 20}};
}

bool AllocRegistry::retains_logs(const Entry& entry) const {
    const auto& id = entry.runner->id();
    return entry.batch && entry.terminal && !entry.collect &&
           (!contacted_ || list_.contains(id) || kept_.contains(id));
}

void AllocRegistry::destroy(Entry& entry) {
    if (entry.destroying) return;
    entry.destroying = true;
    ++destroying_;
    const auto& id = entry.runner->id();
    ended_.erase({entry.terminal_at_ns, id});
    // One that still waits for its turn has nothing but its runner; it begins, and ends at once.
    if (gate_.skip_wait(id)) begin(entry.runner, {});
    auto remove = [runner = entry.runner] { run_on(runner->strand(), [runner] { runner->destroy(); }); };
    if (!retained_->enabled() || !retains_logs(entry)) return remove();
    const RetainedLogs::Alloc alloc{id, entry.namespace_name, entry.index, entry.terminal_at_ns,
                                    kept_.contains(id)};
    run_on(deps_.removal_pool, [logs = retained_, alloc, remove] {
        if (const auto added = logs->add(alloc); !added && added.error().code() != Code::NotFound)
            log::warn("client", "cannot retain the logs of an allocation",
                      {{"alloc_id", alloc.id}, {"error", added.error().message()}});
        logs->enforce_limits(mono_now());
        sweep_retained(*logs);
        remove();
    });
}

void AllocRegistry::destroy_unlisted() {
    for (auto& [id, entry] : entries_)
        if (!list_.contains(id) && !kept_.contains(id)) destroy(entry);
    retained_->drop_unlisted(list_);
    sweep_soon();
}

void AllocRegistry::sweep_soon() {
    if (retained_->needs_sweep()) run_on(deps_.removal_pool, [logs = retained_] { sweep_retained(*logs); });
}

Status AllocRegistry::collect(const std::string& id) {
    const Lock lock(mutex_);
    const auto found = entries_.find(id);
    if (found == entries_.end() && !retained_->find(id)) return not_found_locked(id);
    if (on_hold_)
        return Error(Code::FailedPrecondition,
                     "garbage collection is suspended until you run `drover migrate release`");
    if (found == entries_.end()) {
        retained_->drop(id);
        sweep_soon();
        return {};
    }
    auto& entry = found->second;
    if (!entry.terminal) return make_error(Code::FailedPrecondition, "allocation {:?} has not ended", id);
    entry.collect = true;
    if (ended_.contains({entry.terminal_at_ns, id})) destroy(entry);
    return {};
}

void AllocRegistry::collect_all() {
    collect_above(0);
    const Lock lock(mutex_);
    if (closing_ || on_hold_) return;
    for (auto& [id, entry] : entries_) entry.collect |= entry.destroying;  // destroyed() drops their logs
    retained_->drop_all();
    sweep_soon();
}

void AllocRegistry::collect_above(size_t keep) {
    const Lock lock(mutex_);
    if (closing_ || on_hold_) return;
    for (auto next = ended_.begin(); next != ended_.end() && entries_.size() - destroying_ > keep;) {
        auto& entry = entries_.at((next++)->second);
        if (entry.sticky && kept_.contains(entry.runner->id())) continue;
        if (!entry.runner->keeps_disk() || mono_now() - entry.terminal_mono_ns > kKeepDiskNsMax)
            destroy(entry);
    }
}

bool AllocRegistry::is_above_disk_thresholds() const {
    model::HostDiskStats disk;
    return read_disk_usage(deps_.client.alloc_dir(), disk) &&
           (disk.used_percent() > rules_.disk_percent_max ||
            disk.inodes_used_percent() > rules_.inodes_percent_max);
}

void AllocRegistry::collect_by_rules() {
    collect_above(static_cast<size_t>(std::max(rules_.allocs_max, 0)));
    if (is_above_disk_thresholds()) {
        // One at a time: the next look at the disk tells whether it helped.
        size_t running = 0;
        {
            const Lock lock(mutex_);
            running = entries_.size() - destroying_;
            relieving_ = !ended_.empty();
        }
        if (running > 0) collect_above(running - 1);
    }
    trim_retained();
}

// Logs go last under disk pressure, but before the node would evict a running allocation.
void AllocRegistry::trim_retained() {
    const auto needs_space = [this] {
        const bool above = is_above_disk_thresholds(),
                   nearly_full = is_disk_nearly_full(deps_.client.alloc_dir());
        const Lock lock(mutex_);
        return !closing_ && !on_hold_ && (nearly_full || (above && destroying_ == 0));
    };
    retained_->enforce_limits(mono_now());
    sweep_retained(*retained_);
    while (needs_space() && retained_->drop_one()) sweep_retained(*retained_);
}

// ---- reading

bool AllocRegistry::was_collected(const std::string& id) const {
    const Lock lock(mutex_);
    return ignored_.contains(id) || retained_->find(id);
}

std::optional<AllocDir> AllocRegistry::retained_logs(const std::string& id) const {
    const auto name = retained_->find(id);
    return name ? std::optional(AllocDir(retained_->root(), *name)) : std::nullopt;
}

Error AllocRegistry::not_found(const std::string& id) const {
    const Lock lock(mutex_);
    return not_found_locked(id);
}

// Nomad's clients may match the phrase in parentheses.
Error AllocRegistry::not_found_locked(const std::string& id) const {
    const char* gone = retained_->find(id)     ? "files, except its logs,"
                       : ignored_.contains(id) ? "files and logs"
                                               : "";
    if (*gone == '\0') return make_error(Code::NotFound, "unknown allocation ID {:?}", id);
    return make_error(Code::NotFound,
                      "the allocation's {} were garbage-collected on its node (unknown allocation ID {:?})",
                      gone, id);
}

}  // namespace drover::agent
