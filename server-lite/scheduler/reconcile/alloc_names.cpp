// SPDX-License-Identifier: Apache-2.0
#include "server-lite/scheduler/reconcile/alloc_names.h"

#include "model/status.h"
#include "server-lite/scheduler/reconcile/fallback.h"

namespace drover::server {

void sort_by_index(std::vector<AllocPtr>& records) {
    std::ranges::stable_sort(records, {},
                             [](const AllocPtr& one) { return model::alloc_index(one->brief.name); });
}

void sort_for_stopping(std::vector<AllocPtr>& records, const Fallback& fallback) {
    const auto unwanted = [&](const AllocPtr& one) {
        return std::pair(one->brief.client_terminal, fallback.withholds(*one->job));
    };
    std::ranges::stable_sort(records, {}, [&](const AllocPtr& one) {
        return std::pair(unwanted(one), !one->brief.healthy.value_or(false));
    });
    std::set<std::string_view> names;
    std::set<AllocPtr> duplicates;
    for (const auto& one : records)
        if (!names.insert(one->brief.name).second) duplicates.insert(one);
    std::ranges::stable_sort(records, std::greater(), [&](const AllocPtr& one) {
        return std::tuple(unwanted(one), duplicates.contains(one), model::alloc_index(one->brief.name));
    });
}

AllocNames::AllocNames(const std::string& job, const std::string& group, int64_t count)
    : prefix_(fmt::format("{}.{}", job, group)), count_(count) {}

void AllocNames::take(const std::string& name) {
    if (const auto index = model::alloc_index(name); index >= 0) ++used_[index];
}

bool AllocNames::take_if_free(const std::string& name) {
    const auto index = model::alloc_index(name);
    if (!is_free(index)) return false;
    used_[index] = 1;
    return true;
}

bool AllocNames::finish(int64_t index) {
    if (!is_free(index)) return false;
    finished_.resize(static_cast<size_t>(count_));
    finished_[static_cast<size_t>(index)] = true;
    return true;
}

bool AllocNames::is_free(int64_t index) const {
    return index >= 0 && index < count_ && (finished_.empty() || !finished_[static_cast<size_t>(index)]) &&
           !used_.contains(index);
}

void AllocNames::free(const std::string& name) {
    const auto found = used_.find(model::alloc_index(name));
    if (found == used_.end() || --found->second > 0) return;
    free_from_ = std::min(free_from_, found->first);
    used_.erase(found);
}

std::string AllocNames::next() {
    for (; free_from_ < count_; ++free_from_)
        if (is_free(free_from_)) return assign(free_from_);
    return assign(wrapped_++ % std::max<int64_t>(1, count_));
}

std::vector<std::string> AllocNames::for_canaries(size_t wanted, const AllocSet& existing,
                                                  const std::vector<AllocPtr>& replaced,
                                                  const std::vector<AllocPtr>& unreachable,
                                                  int64_t new_count) const {
    std::set<int64_t> taken, updated;
    for (const auto& [id, record] : existing) taken.insert(model::alloc_index(record->alloc->name()));
    for (const auto& record : replaced) updated.insert(model::alloc_index(record->alloc->name()));
    std::vector<std::string> out;
    const auto assign = [&](int64_t index) {
        if (out.size() < wanted && taken.insert(index).second) out.push_back(name(index));
    };
    std::vector<int64_t> candidates(updated.begin(), updated.end());
    for (int64_t index = 0; index < count_; ++index)
        if (!used_.contains(index)) candidates.push_back(index);
    for (const auto& record : unreachable) candidates.push_back(model::alloc_index(record->brief.name));
    std::ranges::stable_partition(candidates, [&](int64_t index) { return index < new_count; });
    for (const int64_t index : candidates) assign(index);
    for (int64_t index = count_; out.size() < wanted; ++index) assign(index);
    return out;
}

std::string AllocNames::name(int64_t index) const {
    return fmt::format("{}[{}]", prefix_, index);
}

std::string AllocNames::assign(int64_t index) {
    ++used_[index];
    return name(index);
}

}  // namespace drover::server
