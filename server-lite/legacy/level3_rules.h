// SPDX-License-Identifier: Apache-2.0
// Applies commands as servers do at feature level 3 and below. Frozen: released logs must replay to the same
// state.
#pragma once
#include "server-lite/fsm/command_rules.h"

namespace drover::server::legacy {

class Level3Rules final : public CommandRules {
 public:
    // run_commands.cpp
    bool finished_before_moving(const AllocRecord& record) const override;
    bool is_work_done(const State& state, const RunResults& results, const model::Allocation& placed,
                      const model::Job& job) const override;
    JobPtr version_to_finish_in(const State& state, const AllocRecord& record) const override;
    void continue_run(StateWriter& w, const model::Job& before) const override;
    Status retry_run(StateWriter& w, const JobPtr& before, const cmd::RunControl& command) const override;
    void end_run(model::JobSummary& summary, const std::string& outcome) const override;

    // level3_rules.cpp
    bool is_given_up(const State& state, const model::Allocation& alloc) const override;
    bool accepts_update(const AllocRecord& record) const override;
    bool may_have_started(const AllocRecord& record) const override;
    JobPtr unfinished_child(const State& state, const model::Job& parent) const override;
    void lose_stopping(StateWriter& w, const AllocPtr& record) const override;
    std::unique_ptr<AllocMerger> alloc_merger(StateWriter& w, AllocMerger::Source source) const override;
    void claim_volume(StateWriter& w, const model::HostVolume& volume,
                      const model::Allocation& alloc) const override;
    bool counts_for_status(const AllocRecord& record, const model::Job& job) const override;
    bool waits_for_slots(const model::Job& job) const override;
};

}  // namespace drover::server::legacy
