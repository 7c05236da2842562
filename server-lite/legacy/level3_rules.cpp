// SPDX-License-Identifier: Apache-2.0
#include "server-lite/legacy/level3_rules.h"

#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"
#include "server-lite/state/feature_level.h"

namespace drover::server::legacy {
namespace {

// Keeps no end causes, and no stops, updates or reconnects in progress. Only adopted allocations claim
// volumes.
class Level3Merger final : public AllocMerger {
 public:
    using AllocMerger::AllocMerger;

    void merge(const model::Node& node, model::HeldAllocation held, const JobPtr& /*runs*/) override {
        held.mutable_alloc()->clear_end_cause();
        AllocMerger::merge(node, std::move(held), nullptr);
    }

 private:
    bool keeps_claims(const model::Allocation& /*seen*/) const override { return false; }
    void keep_changes_in_flight(model::Allocation& /*alloc*/,
                                const model::Allocation& /*seen*/) const override {}

    // Of the ended allocations of a sysbatch job, these levels' schedulers replace only evicted ones.
    void request_stop(model::Allocation& alloc, const model::Job& job, model::StopReason reason) override {
        AllocMerger::request_stop(alloc, job, reason);
        if (job.type() == model::kJobTypeSysBatch)
            alloc.set_desired_status(std::string(model::kAllocDesiredEvict));
    }
};

}  // namespace

const CommandRules& rules_for(const State& state) {
    static const CommandRules kCurrent;
    static const Level3Rules kLevel3;
    // One check decides for all the features that Level3Rules lack, because they came together.
    static_assert(Feature::RunResults == Feature::ArrayBackpressure &&
                  Feature::RunResults == Feature::ForcedStop &&
                  Feature::RunResults == Feature::RestoreInFlight);
    return has(state, Feature::RunResults) ? kCurrent : kLevel3;
}

bool Level3Rules::is_given_up(const State& /*state*/, const model::Allocation& /*alloc*/) const {
    return false;
}

bool Level3Rules::accepts_update(const AllocRecord& record) const {
    return record.alloc->desired_status() != model::kAllocDesiredEvict;
}

bool Level3Rules::may_have_started(const AllocRecord& record) const {
    return record.brief.client_status == model::kAllocClientRunning;
}

JobPtr Level3Rules::unfinished_child(const State& state, const model::Job& parent) const {
    const auto children = state.unfinished_children(parent.namespace_(), parent.id());
    return children.empty() ? nullptr : children.front();
}

void Level3Rules::lose_stopping(StateWriter& w, const AllocPtr& record) const {
    change_alloc(w, record, [](model::Allocation& alloc) {
        alloc.set_client_status(std::string(model::kAllocClientLost));
    });
}

std::unique_ptr<AllocMerger> Level3Rules::alloc_merger(StateWriter& w, AllocMerger::Source source) const {
    return std::make_unique<Level3Merger>(w, source);
}

// A replica keeps its claims on other volumes.
void Level3Rules::claim_volume(StateWriter& w, const model::HostVolume& volume,
                               const model::Allocation& alloc) const {
    const bool is_claimed = std::ranges::any_of(volume.claims(), [&](const model::HostVolumeClaim& claim) {
        return claim.job_id() == alloc.job_id() && claim.alloc_name() == alloc.name();
    });
    if (!is_claimed || has(w.state(), Feature::VolumeLifecycle)) put_claim(w, volume, alloc, w.index());
}

bool Level3Rules::counts_for_status(const AllocRecord& /*record*/, const model::Job& /*job*/) const {
    return true;
}

bool Level3Rules::waits_for_slots(const model::Job& /*job*/) const {
    return false;
}

}  // namespace drover::server::legacy
