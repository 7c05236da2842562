// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/health/job_problem_index.h"

#include "server-lite/diagnosis/job_blockers.h"

namespace drover::server {

void JobProblemIndex::examine(const State& state, std::string_view key, size_t& forecasts) {
    TrackedTime time(now_);
    auto problems = find_job_problems(state, key, time, forecasts);
    if (time.expiry() != TrackedTime::kNever) expiries_.emplace(key, time.expiry());
    first_expiry_ = std::min(first_expiry_, time.expiry());
    if (problems.empty()) return;
    by_job_.emplace(key, std::make_shared<const ProblemVector>(std::move(problems)));
    all_.reset();
}

std::shared_ptr<const JobProblems> JobProblemIndex::update(ChangedJobs::Batch changed, int64_t now) {
    const State& state = *changed.state;
    size_t forecasts = forecasts_per_report(state);
    const bool clock_went_back = now < std::exchange(now_, now);
    const bool missed_batch = changed.sequence != std::exchange(sequence_, changed.sequence) + 1;
    if (!changed.jobs || missed_batch || clock_went_back) {
        by_job_.clear();
        expiries_.clear();
        all_.reset();
        state.jobs.each([&](std::string_view key, const JobPtr&) { examine(state, key, forecasts); });
        state.allocs.index(Allocs::ByJob).each([&](std::string_view key, const auto&) {
            if (!state.jobs.find(key)) examine(state, key, forecasts);
        });
    } else {
        if (now >= first_expiry_) add_expired(*changed.jobs);
        for (const auto& key : *changed.jobs) {
            expiries_.erase(key);
            if (by_job_.erase(key) > 0) all_.reset();
            examine(state, key, forecasts);
        }
    }

    auto problems = find_evacuation_problems(state, now);
    const bool evacuating = !problems.empty();
    if (all_ && !evacuating) return all_;
    auto all = std::make_shared<JobProblems>();
    all->push_back(std::make_shared<const ProblemVector>(std::move(problems)));
    for (const auto& [key, own] : by_job_) all->push_back(own);
    if (!evacuating) all_ = all;
    return all;
}

void JobProblemIndex::add_expired(ChangedJobs::Keys& keys) {
    first_expiry_ = TrackedTime::kNever;
    for (const auto& [key, expiry] : expiries_) {
        if (expiry <= now_)
            keys.insert(key);
        else
            first_expiry_ = std::min(first_expiry_, expiry);
    }
}

}  // namespace drover::server
