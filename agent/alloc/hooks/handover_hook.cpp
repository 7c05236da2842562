// SPDX-License-Identifier: Apache-2.0
// Hands an ephemeral disk from one allocation to its replacement. Before an allocation's first task starts,
// the hook waits for the allocations that it replaces on other nodes to end (AllocRegistry waits for those on
// this node), and takes over their sticky disk. If the disk is unavailable, a task event says why and the
// tasks start with an empty one. After the allocation has ended, the hook releases the disk for garbage
// collection once no replacement needs it.
#include <thread>

#include "agent/alloc/alloc_spec.h"
#include "agent/alloc/hooks/disk_transfer.h"
#include "agent/alloc/hooks/factories.h"
#include "agent/alloc/hooks/handover_watch.h"
#include "agent/task/events.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/isolation.h"
#include "base/uuid.h"
#include "model/interruption.h"
#include "model/status.h"

namespace drover::agent {
namespace {

// Timeouts of the blocking queries for an allocation's handover. They also act as polling intervals, because
// some changes, such as a node disconnecting, do not wake a blocked query.
constexpr int64_t kPredecessorPollNs = 10 * kSecond;
constexpr int64_t kKeptDiskPollNs = kMinute;

// Returns the allocation's handover, which lists the allocations that it replaces. If the list is empty, adds
// previous_allocation. That happens if the previous allocation was garbage-collected, or if the servers are
// too old to send the list (feature level 1).
model::Handover with_direct_predecessor(const model::Allocation& alloc) {
    auto handover = alloc.handover();
    if (handover.predecessors().empty() && !alloc.previous_allocation().empty()) {
        auto& previous = *handover.add_predecessors();
        previous.set_alloc_id(alloc.previous_allocation());
        if (alloc.has_previous_disk()) *previous.mutable_disk() = alloc.previous_disk();
    }
    return handover;
}

class HandoverHook final : public LifecycleHook, public std::enable_shared_from_this<HandoverHook> {
 public:
    HandoverHook(AllocControl& control, const HandoverDeps& deps) : control_(control), deps_(deps) {}
    ~HandoverHook() override {
        if (transfer_) transfer_->cancel();
        if (thread_.joinable()) thread_.join();
    }

    void prestart(Done done) override {
        if (transfer_ || has_begun()) return done({});
        done_ = std::move(done);
        await_predecessors(*control_.alloc());
    }
    void cancel() override {
        if (transfer_) return transfer_->cancel();
        finish();
    }
    void stop(Done done) override {
        if (may_hand_over_disk(*control_.alloc()) && !watch_) await_successor("");
        done({});
    }

 private:
    std::vector<std::string> task_names() const {
        const auto& alloc = *control_.alloc();
        std::vector<std::string> names;
        for (const auto& task : model::find_group(alloc.job(), alloc.task_group())->tasks())
            names.push_back(task.name());
        return names;
    }

    // Returns whether any task has begun to start. In case the state file is stale or lost, also looks for a
    // task's tmp/ directory, which is created just before the task starts.
    bool has_begun() const {
        const auto dir = Directory::open(join_path(deps_.alloc_root, control_.alloc()->id()));
        return control_.has_run() || std::ranges::any_of(task_names(), [&](const std::string& task) {
                   return dir && dir->exists(task + "/tmp");
               });
    }

    void await_predecessors(const model::Allocation& alloc) {
        if (const auto id = awaited_allocation(alloc); !id.empty()) {
            control_.set_handover_wait(HandoverWait::Predecessor);
            if (std::exchange(awaited_, id) != id)
                emit_event(
                    fmt::format("Waiting for allocation {}, which this one replaces, to end", short_id(id)));
            return watch().next(id, kPredecessorPollNs, [this](const auto& now) { await_predecessors(now); });
        }
        if (!has_sticky_disk(alloc) && !alloc.handover().resumes()) return finish();
        if (!alloc.previous_allocation().empty() || !alloc.handover().predecessors().empty())
            return take_disk(with_direct_predecessor(alloc));
        emit_event(alloc.deployment_status().canary()
                       ? "Starting with an empty disk: this is a canary, and the allocation with the data is "
                         "still running"
                       : "Starting with an empty disk: there is no previous allocation");
        finish();
    }

    // Transfers the disk on a dedicated thread, so that a large one does not block other allocations.
    void take_disk(const model::Handover& handover) {
        control_.set_handover_wait(HandoverWait::Disk);
        for (const auto& predecessor : handover.predecessors()) {
            if (!predecessor.has_disk()) continue;
            emit_event(fmt::format("Waiting for the disk of allocation {} from {}",
                                   short_id(predecessor.alloc_id()), predecessor.disk().http_address()));
            break;
        }
        transfer_ = std::make_unique<DiskTransfer>(deps_.peers, deps_.alloc_root, control_.alloc()->id(),
                                                   disk_parts(task_names()));
        auto taken =
            callback_on(control_.strand(), weak_from_this(), std::mem_fn(&HandoverHook::finish_transfer));
        thread_ = std::thread(
            [transfer = transfer_.get(), handover, taken]() mutable { taken(transfer->run(handover)); });
    }

    // If the disk's own limit is the obstacle, starting empty would lose data that a larger size can still
    // save.
    void finish_transfer(const std::string& outcome) {
        const bool limited = required_isolation(control_.alloc()->isolation()) == Isolation::Restricted;
        if (limited && transfer_->ran_out_of_space())
            return finish(
                Error(Code::ResourceExhausted,
                      "the previous allocation's data exceeds ephemeral_disk.size, which is a hard limit at "
                      "isolation level restricted; raise the size within 24 hours to keep the data"));
        emit_event(outcome);
        finish();
    }

    void await_successor(const std::string& successor) {
        watch().next(successor, kKeptDiskPollNs, [this](const model::Allocation& alloc) {
            if (model::terminal(alloc) && !alloc.handover().keep_disk()) return control_.release_disk();
            await_successor(alloc.next_allocation());
        });
    }

    HandoverWatch& watch() {
        if (!watch_) watch_ = std::make_shared<HandoverWatch>(control_, deps_.cluster, deps_.node_secret);
        return *watch_;
    }
    void emit_event(const std::string& text) { control_.emit_event(events::task_setup(unix_now(), text)); }
    void finish(Status status = {}) {
        watch_.reset();
        control_.set_handover_wait(HandoverWait::None);
        if (done_) std::exchange(done_, nullptr)(std::move(status));
    }

    AllocControl& control_;
    const HandoverDeps& deps_;
    Done done_;  // completes the prestart in progress
    std::string awaited_;
    std::shared_ptr<HandoverWatch> watch_;
    std::unique_ptr<DiskTransfer> transfer_;
    std::thread thread_;
};

}  // namespace

bool has_sticky_disk(const model::Allocation& alloc) {
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    return group && (group->ephemeral_disk().sticky() || group->ephemeral_disk().migrate());
}

bool may_hand_over_disk(const model::Allocation& alloc) {
    const auto* group = model::find_group(alloc.job(), alloc.task_group());
    return has_sticky_disk(alloc) || (group && model::resumes_as_gang(alloc.job(), *group));
}

std::shared_ptr<LifecycleHook> make_handover_hook(AllocControl& control, const HandoverDeps& deps) {
    const auto& alloc = *control.alloc();
    if (!model::find_group(alloc.job(), alloc.task_group())) return nullptr;
    if (!may_hand_over_disk(alloc) && alloc.previous_allocation().empty() &&
        alloc.awaited_allocations().empty())
        return nullptr;
    return std::make_shared<HandoverHook>(control, deps);
}

}  // namespace drover::agent
