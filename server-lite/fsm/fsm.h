// SPDX-License-Identifier: Apache-2.0
// Fsm: the StateMachine behind the log. Applies batches of commands to the StateStore and tells the leader's
// queues what came of them. All on the log's apply thread.
//
// Another state may come through the log, in pieces (cmd::Restore). They are kept apart until the last, which
// puts it in the place of the present one: so every server changes over at the same entry, and a kill leaves
// the old state or the new one. A snapshot that is made in between has both.
#pragma once
#include <functional>
#include <optional>

#include "server-lite/fsm/proposal_cache.h"
#include "server-lite/fsm/snapshot.h"
#include "server-lite/log/consensus.h"
#include "server-lite/state/state_store.h"

namespace drover::server {

class Fsm final : public raft::StateMachine {
 public:
    // A large snapshot is read in parts, by `parallel`.
    explicit Fsm(StateStore& store, Parallel parallel = run_serially, MemoryBudget memory = {})
        : store_(store), parallel_(std::move(parallel)), memory_(std::move(memory)) {}

    // Called after a batch is published, with all that it changed; must not block. Not during replay: set it
    // after.
    void set_hook(std::function<void(const Changes&)> hook) { hook_ = std::move(hook); }
    // The same for a command that has put another state in the place of the former.
    void set_restored(std::function<void()> hook) { restored_ = std::move(hook); }

    ProposalCache& proposals() { return proposals_; }

    std::vector<Status> apply(std::span<const raft::Entry> entries) override;
    std::function<Status(const raft::RecordSink&)> capture() override;
    Status restore(const raft::RecordSource& source) override;

 private:
    struct Incoming {
        std::string id;
        uint64_t records = 0;
        StateReader reader;
        Status add(const std::string& bytes);
    };
    struct Batch {
        std::shared_ptr<State> state;
        Changes changes;
    };
    Status apply(Batch& batch, const raft::Entry& entry);
    Status apply_restore(Batch& batch, uint64_t entry, cmd::Command command);
    void publish(Batch& batch);
    Status load(const raft::RecordSource& source, const std::function<void()>& between_batches);

    StateStore& store_;
    const Parallel parallel_;
    const MemoryBudget memory_;  // decides only when restore() frees the former state
    ProposalCache proposals_;
    std::function<void(const Changes&)> hook_;
    std::function<void()> restored_;
    std::optional<Incoming> incoming_;
};

}  // namespace drover::server
